import pytest

from rackstream.domain.errors import InvalidInput
from rackstream.oracle.agent.gpu_list import listed_in

UUID_A, UUID_B = (f"GPU-{digit * 8}-1111-2222-3333-{digit * 12}" for digit in "ab")
SERIALS = ["690000000001", "690000000002"]


@pytest.mark.parametrize(
    ("text", "gpus"),
    [
        (
            f"node1: GPU 0: Example (UUID: {UUID_A})\n# node 2\nGPU 0: Example (UUID: {UUID_B})",
            [UUID_A, UUID_B],
        ),
        (f"index, name, uuid\n0, Example, {UUID_A}\n1, Example, {UUID_B}\n", [UUID_A, UUID_B]),
        (f"{UUID_A.upper()},{UUID_B}", [UUID_A, UUID_B]),
        ('serial\n"690000000001"\n690000000002;\n', SERIALS),
        ("  PRODUCT_SERIAL: 690000000001\n  PRODUCT_SERIAL: 690000000002\n", SERIALS),
        ("GPU[0]\t: Serial Number: 690000000001\nGPU[1]\t: Serial Number: 690000000002", SERIALS),
    ],
)
def test_listed_in__output_of_a_tool__is_its_gpus(tmp_path, text, gpus):
    """The file has UTF-16 and Windows line endings, which must make no difference."""
    (tmp_path / "list").write_text(text, "utf-16", newline="\r\n")
    assert listed_in(tmp_path / "list") == gpus


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("| Fan  Temp  Perf  | Memory-Usage | GPU-Util  Compute M. |", "line 1 .* names no GPU"),
        (
            f"{UUID_A}\nUnable to determine the device handle for gpu 0000:02:00.0",
            "line 2 .*incomplete",
        ),
        ("bash: nvidia-smi: command not found", "line 1 "),
        ("PRODUCT_SERIAL: N/A", "line 1 "),
        ("690000000001\n000000000000", "line 2 "),
        ("6.9E+11", "line 1 "),
        (f"node1\n{UUID_A}", "'node1' is not an NVIDIA UUID"),
        ("uuid\n", "names no GPU"),
    ],
)
def test_listed_in__other_text__is_refused(tmp_path, text, message):
    (tmp_path / "list").write_text(text)
    with pytest.raises(InvalidInput, match=message):
        listed_in(tmp_path / "list")
