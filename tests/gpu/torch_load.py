"""A load that trains a small transformer on random data. It needs a Python with PyTorch."""

import torch

from tests.gpu.bursts import run_in_bursts

WIDTH = 2_048
LAYERS = 4
SEQUENCES = 8
TOKENS = 1_024


def main():
    layer = torch.nn.TransformerEncoderLayer(
        WIDTH, nhead=16, dim_feedforward=4 * WIDTH, batch_first=True
    )
    model = torch.nn.TransformerEncoder(layer, LAYERS).to("cuda", torch.bfloat16)
    optimizer = torch.optim.AdamW(model.parameters(), lr=1e-5)

    def step():
        batch = torch.randn(SEQUENCES, TOKENS, WIDTH, device="cuda", dtype=torch.bfloat16)
        optimizer.zero_grad()
        torch.nn.functional.mse_loss(model(batch), batch).backward()
        optimizer.step()
        torch.cuda.synchronize()

    run_in_bursts(step)


if __name__ == "__main__":
    main()
