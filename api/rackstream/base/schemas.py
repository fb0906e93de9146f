"""The base class and field types of the JSON models of all APIs, and of `--json`.

Amounts and shares are integers in Python, and strings in JSON. Hashes are hexadecimal with 0x.
Times are Unix seconds.
"""

import re
from collections.abc import ItemsView, KeysView, Mapping, Sequence
from datetime import UTC, datetime
from typing import Annotated, Any, Final, Self, get_args

from pydantic import BaseModel, BeforeValidator, ConfigDict, Field, PlainSerializer, WithJsonSchema
from pydantic.alias_generators import to_camel

from rackstream.domain.signing.codec import to_hex
from rackstream.domain.types import UINT32_MAX

_FROM_BYTES = BeforeValidator(lambda value: to_hex(value) if isinstance(value, bytes) else value)
Hash = Annotated[str, Field(pattern="^0x[0-9a-f]{64}$", examples=["0x" + "5d" * 32]), _FROM_BYTES]
Account = Annotated[
    str,
    Field(pattern="^0x[0-9a-fA-F]{40}$", examples=["0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92266"]),
]
Digits = Annotated[str, Field(pattern="^[0-9]+$")]
_AS_TEXT = PlainSerializer(str, return_type=str)
BigInteger = Annotated[int, _AS_TEXT, WithJsonSchema({"type": "string", "pattern": "^[0-9]+$"})]
SignedInteger = Annotated[
    int, _AS_TEXT, WithJsonSchema({"type": "string", "pattern": "^-?[0-9]+$"})
]
Bps = Annotated[int, Field(ge=0, le=10_000)]

_TIME_NAME: Final = re.compile(
    r"^(at|time|deadline|start|end|from_?)$|(_at|_from|_until|_by|At|From|Until|By)$"
)


class Model(BaseModel):
    """A response model; its JSON fields are in camelCase. A field whose type is another model also
    accepts any object with that model's attributes, such as a `Block` for an `AnswerBlock`."""

    model_config = ConfigDict(
        alias_generator=to_camel, populate_by_name=True, frozen=True, from_attributes=True
    )

    def __setstate__(self, state: dict[Any, Any]) -> None:
        """A pickle of an earlier release lacks the newer fields, which get their defaults."""
        defaults = {
            name: field.get_default(call_default_factory=True)
            for name, field in type(self).model_fields.items()
            if not field.is_required() and name not in state["__dict__"]
        }
        super().__setstate__(state | {"__dict__": state["__dict__"] | defaults})

    @classmethod
    def from_record(cls, *records: object, **others: object) -> Self:
        """Build a model, taking each field from the first record that has such an attribute.
        Keywords override the records. For a string field, integers and bytes become text."""
        values = {}
        for name, field in cls.model_fields.items():
            value = others[name] if name in others else _attribute(records, name)
            if isinstance(value, int | bytes) and _is_text(field.annotation):
                value = to_hex(value) if isinstance(value, bytes) else str(value)
            values[name] = value
        return cls.model_validate(values)


class Row(Model):
    """An entry of a list. Its fields can also be read by key, so that pandas makes them columns.

    Each Unix time gets a second column with a `datetime`: `expires_at` gets `expires_at_utc`.
    """

    def keys(self) -> KeysView[str]:
        return self._columns().keys()

    def items(self) -> ItemsView[str, Any]:
        return self._columns().items()

    def get(self, name: str, default: object = None) -> Any:
        return self._columns().get(name, default)

    def __getitem__(self, name: str) -> Any:
        fields = vars(self)
        return fields[name] if name in fields else self._columns()[name]

    def _columns(self) -> dict[str, Any]:
        return vars(self) | time_columns(vars(self), "_utc")


# Not a base class: iterating over a model gives pairs, and programs rely on that.
Mapping.register(Row)


def time_columns(fields: Mapping[str, Any], suffix: str) -> dict[str, datetime | None]:
    """Convert the fields that are Unix times by their names. 0 and "never" become None."""
    columns: dict[str, datetime | None] = {}
    for name, second in fields.items():
        if isinstance(second, int | None) and _TIME_NAME.search(name):
            moment = None
            if second and second <= UINT32_MAX:
                moment = datetime.fromtimestamp(second, UTC)
            columns[name.rstrip("_") + suffix] = moment
    return columns


def _attribute(records: Sequence[object], name: str) -> object:
    *earlier, last = records
    for record in earlier:
        if hasattr(record, name):
            return getattr(record, name)
    return getattr(last, name)


def _is_text(annotation: object) -> bool:
    return annotation is str or any(map(_is_text, get_args(annotation)))


class AnswerBlock(Model):
    """The final block at which all figures in the response were read."""

    number: int
    hash: Hash
    time: int = Field(description="The block's time, in Unix seconds.")
