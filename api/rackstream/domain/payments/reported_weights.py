"""Identifiers of the weights that a model server has loaded.

They are compared with the model owner's statement. These server versions were examined:

| server | what identifies the weights |
|---|---|
| Ollama 0.33 | `/api/show`: `modelfile` names the file with the weights by its SHA-256 |
| TGI 3.3 | `/info`: `model_sha`, the commit in the model's repository; null for local files |
| vLLM 0.35, SGLang 1.0, llama.cpp b9222 | nothing but a path |
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final, Literal, Self

from rackstream.domain.errors import Malformed
from rackstream.domain.payments.model_statement import ModelStatement

# The first file is the model itself; the others process images.
_FILE: Final = re.compile(r"^FROM .*\bsha256[-:]([0-9a-f]{64})$", re.MULTILINE)


@dataclass(frozen=True, slots=True)
class ReportedWeights:
    """Identifies a model server's loaded weights: a file's SHA-256 in hex, or a revision."""

    kind: Literal["file", "revision"]
    digest: str

    @property
    def words(self) -> str:
        return "file with SHA-256" if self.kind == "file" else "revision"

    def stated_in(self, statement: ModelStatement) -> list[str]:
        """Return the statement's file hashes or its revision, whichever matches `self.kind`."""
        if self.kind == "file":
            return [file.hex() for file in statement.files]
        return [statement.revision] if statement.revision else []

    @classmethod
    def from_answer(cls, answer: object) -> Self | None:
        """Parse a model server's `/api/show` or `/info` response; None if it names no weights."""
        if not isinstance(answer, Mapping):
            return None
        if file := _FILE.search(str(answer.get("modelfile", ""))):
            return cls("file", file[1])
        revision = answer.get("model_sha")
        return cls("revision", revision) if isinstance(revision, str) and revision else None

    def to_json(self) -> dict[str, str]:
        return {"kind": self.kind, "digest": self.digest}

    @classmethod
    def from_json(cls, data: object) -> Self:
        """Parse the JSON form. Raises Malformed."""
        match data:
            case {"kind": "file", "digest": str(digest)}:
                return cls("file", digest)
            case {"kind": "revision", "digest": str(digest)}:
                return cls("revision", digest)
        raise Malformed(
            "reportedWeights",
            data,
            "a digest of the model's weights, of the kind `file` or `revision`",
        )
