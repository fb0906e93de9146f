"""A real Prometheus on loopback, filled with the past of an invented fleet."""

import shutil
import subprocess
import time
from contextlib import contextmanager

from rackstream.kit.processes import is_answering
from rackstream.own.clusters import gpu_models, template
from tests.support.required import require
from tests.support.servers.ports import standing_ports


def line(metric, labels, value, second):
    listed = ",".join(f'{name}="{text}"' for name, text in labels.items())
    return f"{metric}{{{listed}}} {value} {second}\n"


def backfill(folder, lines):
    """Store lines of OpenMetrics. Each series must be in the order of time."""
    require(shutil.which("promtool"), "promtool is not on PATH")
    file = folder / "samples.txt"
    with file.open("w") as output:
        output.writelines(lines)
        output.write("# EOF\n")
    command = ["promtool", "tsdb", "create-blocks-from", "--quiet", "--max-block-duration=2000h"]
    subprocess.run([*command, "openmetrics", file, folder / "data"], check=True)
    file.unlink()


@contextmanager
def prometheus(folder, settings="{}", flags=()):
    """Serve the folder's data, and yield the URL."""
    require(shutil.which("prometheus"), "prometheus is not on PATH")
    address = f"127.0.0.1:{standing_ports(1)[0]}"
    (folder / "prometheus.yml").write_text(settings)
    command = [
        "prometheus",
        f"--config.file={folder / 'prometheus.yml'}",
        f"--storage.tsdb.path={folder / 'data'}",
        "--storage.tsdb.retention.time=20y",
        f"--web.listen-address={address}",
        "--log.level=error",
        *flags,
    ]
    with subprocess.Popen(command) as process:
        try:
            while not is_answering(f"http://{address}/-/ready"):
                assert process.poll() is None
                time.sleep(0.05)
            yield f"http://{address}"
        finally:
            process.kill()


def cluster_file(folder, gpus):
    model = gpu_models.gpu_model_or_guess("H100")
    file = folder / f"cluster-{gpus}.toml"
    file.write_text("\n".join(template.cluster_lines(model, gpus, name="Rack", manifest=None)))
    return file
