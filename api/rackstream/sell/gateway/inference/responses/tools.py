"""Converts Responses API tools into functions, the only tools that model servers know.

1. A tool in a namespace becomes the function `namespace__name`.
2. A custom tool, which takes free text, becomes a function with the one argument `input`. If the
   tool has a grammar, the model sees it but is not forced to follow it.
3. OpenAI's built-in tools, such as `web_search`, are left out. A `tool_choice` for one is rejected.
"""

from collections.abc import Mapping
from contextlib import suppress
from typing import Any, Final

from pydantic_core import from_json

from rackstream.domain.errors import Incoherent, Malformed
from rackstream.domain.signing.codec import parse_list, parse_object
from rackstream.sell.gateway.errors import OWN_TOOLS, Unsupported
from rackstream.sell.gateway.inference.content.history import Fields, string_of

_CALLABLE: Final = ("function", "custom")

_FREE_TEXT: Final = {
    "type": "object",
    "properties": {"input": {"type": "string", "description": "The tool's whole input, as text."}},
    "required": ["input"],
}


class Tools:
    """Parses a Responses API request's tools into functions. Raises InvalidInput.

    Attributes:
        offered: The tool definitions to echo in the response.
        ignored: The types of the tools that are left out.
        calls: Maps each function name to the original tool's call type, name and namespace.
    """

    def __init__(self, given: list[object]) -> None:
        self.offered: list[Fields] = []
        self.ignored: list[str] = []
        self.calls: dict[str, Fields] = {}
        self._functions: dict[str, Fields] = {}
        for entry in given:
            tool = dict(parse_object(entry, "tools"))
            kind = string_of(tool, "type", "tools")
            if kind == "namespace":
                namespace = string_of(tool, "name", "tools")
                description = tool.get("description")
                for member in parse_list(tool.get("tools"), "tools.tools"):
                    self._add(parse_object(member, "tools"), namespace, description)
                    # The namespace is described once, since the customer pays for each token.
                    description = None
            elif kind in _CALLABLE:
                self._add(tool, namespace=None, namespace_description=None)
            else:
                self.ignored.append(kind)
                continue
            defaults = {"parameters": None, "strict": None} if kind == "function" else {}
            self.offered.append(defaults | tool)

    def _add(
        self, tool: Mapping[str, Any], namespace: str | None, namespace_description: object
    ) -> None:
        parse_object(tool.get("parameters") or {}, "parameters")
        call = {"type": "function_call", "name": string_of(tool, "name", "tools")}
        if namespace:
            call["namespace"] = namespace
        texts = [namespace_description, tool.get("description")]
        if tool.get("type") == "custom":
            call["type"] = "custom_tool_call"
            form = parse_object(tool.get("format") or {}, "tools.format")
            if grammar := form.get("definition"):
                texts.append(f"`input` must match this {form.get('syntax')} grammar:\n{grammar}")
            tool = {"parameters": _FREE_TEXT}
        name = function_name(call, "tools")
        if self.calls.setdefault(name, call) != call:
            raise Incoherent(
                f"two tools have the name {name!r}: give each tool its own name", value=name
            )
        function = {
            "name": name,
            "description": "\n\n".join(str(text) for text in texts if text) or None,
            "parameters": tool.get("parameters"),
            "strict": tool.get("strict"),
        }
        self._functions[name] = {key: value for key, value in function.items() if value is not None}

    def for_chat(self, given: object) -> Fields:
        """Convert the tools and the given `tool_choice` to the fields of a chat completion."""
        choice = given
        names = list(self._functions)
        kind = given.get("type") if isinstance(given, dict) else None
        if isinstance(given, dict) and kind in _CALLABLE:
            name = function_name(given, "tool_choice")
            if name not in names:
                raise Incoherent(f"tool_choice names {name!r}, which is not in tools", value=name)
            choice = {"type": "function", "function": {"name": name}}
        elif kind not in (None, "allowed_tools"):
            raise Unsupported("tool_choice", kind, OWN_TOOLS)
        else:
            if isinstance(given, dict) and kind == "allowed_tools":
                choice = given.get("mode")
                names = self._allowed(given.get("tools"))
            if choice not in (None, "auto", "none", "required"):
                raise Malformed("tool_choice", given, "auto, none, required, or an object")
        if choice == "required" and not names:
            if self.ignored:
                raise Unsupported("tools", self.ignored[0], OWN_TOOLS)
            raise Incoherent("tool_choice is 'required', but there are no tools", value=given)
        tools = [{"type": "function", "function": self._functions[name]} for name in names]
        return {"tools": tools, "tool_choice": choice}

    def _allowed(self, given: object) -> list[str]:
        """Return the functions that `allowed_tools` names, directly or by their namespace."""
        place = "tool_choice.tools"
        tools = [parse_object(tool, place) for tool in parse_list(given, place)]
        names = {function_name(tool, place) for tool in tools if "name" in tool}
        return [
            name
            for name, call in self.calls.items()
            if name in names or call.get("namespace") in names
        ]


def function_name(call: Mapping[str, Any], place: str) -> str:
    """Return the function name for a tool: `namespace__name`, or `name` without a namespace."""
    name = string_of(call, "name", place)
    namespace = call.get("namespace")
    if not namespace:
        return name
    prefix = str(namespace).removesuffix("__")
    return f"{prefix}__{name}"


def free_text(arguments: str) -> str:
    """Extract a custom tool's input from the arguments of its function call. This tolerates models
    that misname the argument or write plain text instead of JSON."""
    with suppress(ValueError):
        found = from_json(arguments, allow_partial="trailing-strings")
        if isinstance(found, dict):
            if len(found) == 1:
                (text,) = found.values()
            else:
                text = found.get("input")
            if isinstance(text, str):
                return text
    return arguments
