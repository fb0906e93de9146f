"""The version of the package. The build takes it from here, so this file imports no other."""

from pathlib import Path
from typing import Final

VERSION: Final = "0.16.0"

_ARCHIVED_COMMIT: Final = "$Format:%ct %H$"
"""The commit's time and hash, which `git archive` fills in. See `.gitattributes`."""


def full_version() -> str:
    """VERSION with the commit's time and hash, such as `0.4.0+20261227060217.g15b924b51f0c`.

    Without the suffix, pip would not install a newer commit, because its version would be the same.
    If the commit cannot be determined, the suffix is `+unknown`.
    """
    import time
    from importlib.metadata import distributions

    folder = Path(__file__).parent
    for installed in distributions(name="rackstream", path=[str(folder.parent)]):
        return installed.version
    is_archive = not _ARCHIVED_COMMIT.startswith("$")
    commit = _ARCHIVED_COMMIT if is_archive else _checked_out_commit(folder)
    if not commit:
        return f"{VERSION}+unknown"
    seconds, digest = commit.split()
    committed_at = time.strftime("%Y%m%d%H%M%S", time.gmtime(int(seconds)))
    return f"{VERSION}+{committed_at}.g{digest[:12]}"


def _checked_out_commit(folder: Path) -> str | None:
    """Return the time and hash of HEAD, if a git repository tracks `folder`."""
    from subprocess import DEVNULL, CalledProcessError, check_output

    def git(*arguments: str) -> str:
        return check_output(["git", *arguments], cwd=folder, stderr=DEVNULL, text=True)

    try:
        git("ls-files", "--error-unmatch", "version.py")
        return git("log", "-1", "--no-show-signature", "--format=%ct %H")
    except OSError, CalledProcessError:
        return None
