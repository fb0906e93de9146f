"""Collects warnings and doubts, so that each kind appears once however many rows it concerns."""

from rackstream.domain.formatting import abridged

_Cases = dict[str, list[tuple[str, str]]]


class Findings:
    """A doubt is a reason why the sum to pay may be too high, so it stops the import. A warning
    is only shown. Each describes the first case of its kind in full, and only names the others."""

    def __init__(self) -> None:
        self._warnings: _Cases = {}
        self._doubts: _Cases = {}

    def warn(self, kind: str, text: str, subject: str = "") -> None:
        """Note one case. `subject` is its short name, such as "row 7", if the kind can recur."""
        self._warnings.setdefault(kind, []).append((text, subject))

    def doubt(self, kind: str, text: str, subject: str = "") -> None:
        self._doubts.setdefault(kind, []).append((text, subject))

    @property
    def warnings(self) -> list[str]:
        return _described(self._warnings)

    @property
    def doubts(self) -> list[str]:
        return _described(self._doubts)


def _described(cases: _Cases) -> list[str]:
    texts = []
    for (text, _), *others in cases.values():
        subjects = ", ".join(abridged([subject for _, subject in others]))
        texts.append(f"{text} Also check {subjects}." if others else text)
    return texts
