"""Declares the console's verbs. Those that the library has are derived from its methods.

A shared verb takes the method's parameters and docstring. An order also takes `who`, the signer,
after the method's positional parameters. A declaration adds only the console's own spellings.
"""

import inspect
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from inspect import Parameter, Signature
from typing import Any, Final, Protocol, get_args

from rackstream.domain.errors import InvalidInput
from rackstream.library import values
from rackstream.library.platform_client import PlatformClient
from rackstream.library.running.orders import Order

_POSITIONAL: Final = Parameter.POSITIONAL_OR_KEYWORD


class CallsLibrary(Protocol):
    def call_library(self, name: str, /, **options: object) -> Any: ...


@dataclass(frozen=True, kw_only=True)
class Declaration:
    """How a verb is called and described.

    Attributes:
        aliases: The library's name for each parameter that the console also spells its own way.
        asks_in_scripts: Whether an order needs confirmation even without a terminal.
    """

    example: str
    description: str
    signature: Signature
    aliases: Mapping[str, str] = field(default_factory=dict)
    asks_in_scripts: bool = False

    @property
    def is_order(self) -> bool:
        return _returns_order(self.signature)

    def takes_account(self, keyword: str) -> bool:
        return _admits(self.signature.parameters[keyword].annotation, values.HasAddress)

    def keywords(self, arguments: Sequence[object], given: Mapping[str, object]) -> dict[str, Any]:
        """Turn a call's positional and keyword arguments into the library's keywords. Raises
        InvalidInput if two arguments set the same parameter."""
        parameters = self.signature.parameters
        aliases = {**values.cluster_alias(parameters), **self.aliases}
        if "who" in parameters and "sender" not in parameters:
            aliases["sender"] = aliases.get("who", "who")
        by_position = self.signature.bind_partial(*arguments).arguments
        options: dict[str, Any] = {}
        for spelling, value in (*by_position.items(), *given.items()):
            name = aliases.get(spelling, spelling)
            if options.get(name) is None:
                options[name] = value
            elif value is not None:
                raise InvalidInput(f"{spelling} repeats an earlier argument: give only one of them")
        return options

    def fault(self, arguments: Sequence[object], given: Mapping[str, object]) -> str | None:
        """Say what keeps a call from fitting the signature, such as "needs a cluster"."""
        try:
            options = self.keywords(arguments, given)
        except TypeError:
            return "takes fewer arguments"
        for name, parameter in self.signature.parameters.items():
            is_given = self.aliases.get(name, name) in options
            if parameter.default is Parameter.empty and not is_given:
                return "needs a cluster" if name == "cluster_id" else f"needs `{name}`"
        return None

    def shown_signature(self) -> Signature:
        """The signature with the keywords that the console itself handles."""
        parameters = list(self.signature.parameters.values())
        if self.is_order:
            parameters.append(Parameter("sender", Parameter.KEYWORD_ONLY, default=None))
            parameters.append(Parameter("yes", Parameter.KEYWORD_ONLY, default=False))
        if "details" not in self.signature.parameters:
            parameters.append(Parameter("details", Parameter.KEYWORD_ONLY, default=False))
        return Signature([part.replace(annotation=Parameter.empty) for part in parameters])

    def help(self) -> str:
        notes = [f"`{own}` is the same as `{name}`." for own, name in self.aliases.items()]
        if self.is_order:
            where = ", even in a script" if self.asks_in_scripts else " at a terminal"
            notes.append("`sender` or `who` chooses the account that signs.")
            notes.append(f"It asks for confirmation{where}, unless you pass `yes=True`.")
        paragraphs = (self.description, "\n".join(notes), f"Example: {self.example}")
        return "\n\n".join(filter(None, paragraphs))


VERBS: dict[str, Declaration] = {}
"""Each verb by its name."""


class ConsoleVerb:
    """A verb as the console's user sees it: a function that explains itself if it is not called."""

    def __init__(self, name: str, call: Callable[..., object]) -> None:
        self._call = call
        self.__name__ = self.__qualname__ = name
        self.__doc__ = VERBS[name].help()
        self.__signature__ = VERBS[name].shown_signature()

    def __call__(self, *arguments: object, **options: object) -> object:
        return self._call(*arguments, **options)

    def __repr__(self) -> str:
        return f"Call it with brackets, as in {VERBS[self.__name__].example}"


def own_verb[Function: Callable[..., Any]](example: str) -> Callable[[Function], Function]:
    """Expose a method in the console, with its own parameters and docstring."""

    def declare(method: Function) -> Function:
        VERBS[method.__name__] = Declaration(
            example=example,
            description=inspect.getdoc(method) or "",
            signature=_without_self(method),
        )
        return method

    return declare


def shared_verb(example: str, **spelling: Any) -> Callable[..., object]:
    """Expose the library's method that `example` calls. It takes the options of `adapted_verb`."""

    def call(console: CallsLibrary, **options: object) -> object:
        return console.call_library(_name_in(example), **options)

    return adapted_verb(example, **spelling)(call)


def adapted_verb[Function: Callable[..., Any]](
    example: str,
    *,
    positions: Sequence[str] | None = None,
    aliases: Mapping[str, str] | None = None,
    asks_in_scripts: bool = False,
) -> Callable[[Function], Function]:
    """Expose a library method through a console method, which gets all arguments by keyword.

    The console method's docstring and named parameters are added to the library's. `positions`
    lists the positional parameters, if their order differs from the library's.
    """
    name = _name_in(example)
    library_method = getattr(PlatformClient, name)

    def declare(method: Function) -> Function:
        paragraphs = (inspect.getdoc(library_method), inspect.getdoc(method))
        VERBS[name] = Declaration(
            example=example,
            description="\n\n".join(filter(None, paragraphs)),
            signature=_derived_signature(
                _without_self(library_method),
                _without_self(method),
                positions=positions,
                aliases=aliases or {},
            ),
            aliases=aliases or {},
            asks_in_scripts=asks_in_scripts,
        )
        return method

    return declare


def _derived_signature(
    library: Signature,
    own: Signature,
    *,
    positions: Sequence[str] | None,
    aliases: Mapping[str, str],
) -> Signature:
    parameters = dict(library.parameters)
    if _returns_order(library):
        parameters["who"] = Parameter("who", _POSITIONAL, default=None)
    if positions is None:
        spellings = {name: alias for alias, name in aliases.items()}
        names = (name for name, part in parameters.items() if part.kind is _POSITIONAL)
        positions = [spellings.get(name, name) for name in names]
    for name, part in own.parameters.items():
        if part.kind is not Parameter.VAR_KEYWORD:
            parameters[name] = part
    for alias, name in aliases.items():
        if alias == "who":
            # The console's account stands in for one that is left out.
            parameters[name] = parameters[name].replace(default=None)
        parameters[alias] = parameters[name].replace(name=alias)
    positional = [parameters.pop(name).replace(kind=_POSITIONAL) for name in positions]
    named = [part.replace(kind=Parameter.KEYWORD_ONLY) for part in parameters.values()]
    # A console method with its own `yes` sends the order itself.
    returning = own if "yes" in own.parameters else library
    return returning.replace(parameters=[*positional, *named])


def _without_self(method: Callable[..., Any]) -> Signature:
    signature = inspect.signature(method)
    _, *parameters = signature.parameters.values()
    return signature.replace(parameters=parameters)


def _returns_order(signature: Signature) -> bool:
    return signature.return_annotation is Order


def _admits(annotation: object, kind: type) -> bool:
    """Whether `kind` is part of a type, such as `Sequence[kind] | None`."""
    return annotation is kind or any(_admits(part, kind) for part in get_args(annotation))


def _name_in(example: str) -> str:
    return example.partition("(")[0]
