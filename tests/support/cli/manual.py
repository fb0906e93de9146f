"""Types the examples of a page of the manual, as they stand.

A block that cannot run follows a line `<!-- not run: REASON -->`. A block with a `title` is a file
to save. In a `console` or `pycon` block, the lines below a prompt must appear in its output, with
any numbers. "…" stands for text that is left out.
"""

import os
import re
import shlex
import signal
import subprocess
from contextlib import ExitStack
from pathlib import Path

_BLOCK = re.compile(
    r"^(<!-- not run: .+ -->\n)?```(sh|console|pycon|python|csv title=.+)\n((?s:.*?))^```$",
    re.MULTILINE,
)
_COPIED = {"OFFER": r"offer ([0-9a-f]+):"}
"""The placeholders that a reader fills in from the output of the previous command."""


class Reader(ExitStack):
    """Follows one page in a new terminal, and answers yes. `own` replaces texts of the page.

    `plain` and `with_ape` are the folders of programs of two installations. Closing the reader
    stops the local chain that the page has started.
    """

    def __init__(self, folder: Path, own: dict[str, str], plain: Path, with_ape: Path) -> None:
        super().__init__()
        self._folder = folder
        self._own = own
        self._plain = plain
        self._with_ape = with_ape
        self._environment = {**os.environ, "COLUMNS": "200"}
        for name in ("PYTHONPATH", "PYTHONDONTWRITEBYTECODE"):
            self._environment.pop(name, None)
        self._said = [""]

    def follow(self, page: Path) -> str:
        """Run the page's blocks; returns all that they printed."""
        for mark, language, text in _BLOCK.findall(page.read_text()):
            if mark:
                continue
            block = text.replace("\\\n", " ")
            first = len(self._said)
            for printed, own in self._own.items():
                block = block.replace(printed, own)
            if language.startswith("csv"):
                (self._folder / language.split('"')[1]).write_text(block)
            elif language == "python":
                self._run([self._plain / "python", "-c", block])
            elif language == "pycon":
                calls = "\n".join(re.findall(r"^>>> (.+)", block, re.MULTILINE))
                self._run([self._with_ape / "rackstream", "console", "-c", calls])
            else:
                for line in re.findall(r"^\$ (.+)" if language == "console" else ".+", block, re.M):
                    self._type(self._filled_in(line))
            if language in ("console", "pycon"):
                check_output(block, "".join(self._said[first:]))
        return "".join(self._said)

    def _filled_in(self, line: str) -> str:
        for name, pattern in _COPIED.items():
            if name in line:
                line = line.replace(name, re.findall(pattern, self._said[-1])[0])
        return line

    def _type(self, line: str) -> None:
        command, _, file = line.partition(" > ")
        program, *words = shlex.split(command, comments=True)
        if program == "export":
            self._environment.update(word.split("=", 1) for word in words)
        elif program == "unset":
            del self._environment[words[0]]
        elif (program, *words[:1]) == ("rackstream", "local"):
            self._keep_running([self._plain / program, *words])
        else:
            folder = {"rackstream": self._plain, "ape": self._with_ape}.get(program)
            self._run([folder / program, *words] if folder else ["sh", "-c", command])
            if file:
                (self._folder / file).write_text(self._said[-1])

    def _keep_running(self, command: list) -> None:
        place = {"cwd": self._folder, "env": self._environment}
        process = subprocess.Popen(command, stdout=subprocess.PIPE, text=True, **place)
        self.enter_context(process)
        self.callback(process.send_signal, signal.SIGINT)
        assert any("everything is running" in line for line in process.stdout), command

    def _run(self, command: list) -> None:
        place = {"cwd": self._folder, "env": self._environment}
        done = subprocess.run(command, input="y\n" * 9, capture_output=True, text=True, **place)
        print("$", command, done.stdout, done.stderr, sep="\n")
        assert done.returncode == 0, command
        self._said.append(done.stdout)


def check_output(block: str, printed: str) -> None:
    def masked(text: str) -> str:
        return " ".join(re.sub(r"0x[0-9a-fA-F]*|\d([\d,.]*\d)?", "#", text).split())

    shown = [line for line in block.splitlines() if not line.startswith(("$ ", ">>> "))]
    parts = [masked(part) for line in shown for part in line.split("…")]
    missing = [part for part in parts if part not in masked(printed)]
    assert not missing, missing
