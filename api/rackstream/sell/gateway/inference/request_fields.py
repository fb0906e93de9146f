"""Lists the request fields that are forwarded or rejected, and names the ignored ones.

Unknown fields are not forwarded, because they could make the model read or write tokens that are
not charged. They do not cause an error either, because official clients add fields with every
release. A response header names them.
"""

from collections.abc import Container, Mapping
from typing import Any, Final

from rackstream.domain.errors import InvalidInput, Malformed
from rackstream.sell.fleet.model_servers import Software

CACHE_SALT: Final = "cache_salt"

# These fields are forwarded, and the model may read them besides the prompt.
MODEL_INPUT: Final = frozenset(
    {
        "tools",
        "tool_choice",
        "functions",
        "function_call",
        "response_format",
        "suffix",
        "chat_template_kwargs",
        "documents",
        "reasoning_effort",
        "reasoning",
        "thinking",
        "structured_outputs",
        "json_schema",
        "grammar",
        "regex",
        "ebnf",
    }
)

# These fields are forwarded. They only affect which tokens are chosen, and how they are shown.
_SAMPLING: Final = frozenset(
    {
        "temperature",
        "top_p",
        "top_k",
        "min_p",
        "stop",
        "seed",
        "presence_penalty",
        "frequency_penalty",
        "repetition_penalty",
        "repeat_penalty",
        "logit_bias",
        "logprobs",
        "top_logprobs",
        "parallel_tool_calls",
        "ignore_eos",
        "min_tokens",
        "stop_token_ids",
        "bad_words",
        "thinking_token_budget",
        "truncate_prompt_tokens",
        "add_generation_prompt",
        "continue_final_message",
        "skip_special_tokens",
        "spaces_between_special_tokens",
        "include_stop_str_in_output",
        "allowed_token_ids",
        "typical_p",
        "top_n_sigma",
        "min_keep",
        "dynatemp_range",
        "dynatemp_exponent",
        "xtc_probability",
        "xtc_threshold",
        "mirostat",
        "mirostat_tau",
        "mirostat_eta",
        "dry_multiplier",
        "dry_base",
        "dry_allowed_length",
    }
)

# These fields can make a model write tokens without text, such as the end of the sequence.
TEXTLESS: Final = ("logit_bias", "ignore_eos", "allowed_token_ids")

# llama.cpp allocates memory for this many tokens, so larger values are ignored.
_WINDOWS: Final = frozenset({"repeat_last_n", "dry_penalty_last_n"})
_MAX_WINDOW_TOKENS: Final = 131_072

_IMPLIED: Final = {"store": False, "truncation": "disabled", "modalities": ["text"]}
"""Values that ask for what the gateway does anyway."""

_EMBEDDING: Final = frozenset({"dimensions", "encoding_format"})

FORWARDED: Final = MODEL_INPUT | _SAMPLING | _EMBEDDING | _WINDOWS

_READ_ONLY_BY: Final = {
    "structured_outputs": {Software.VLLM},
    "regex": {Software.SGLANG},
    "ebnf": {Software.SGLANG},
    "grammar": {Software.LLAMA_CPP},
    "json_schema": {Software.LLAMA_CPP, Software.SGLANG},
    "instruction": {Software.VLLM},
    "max_tokens_per_doc": {Software.VLLM},
}
"""Forwarded fields that change the answer's form, and that other servers ignore silently."""

_UNPRICED: Final = frozenset(
    {
        "audio",
        "web_search_options",
        "prompt_embeds",
        "input_ids",
        "chat_template",
        "use_beam_search",
        "echo",
        "prompt_logprobs",
    }
)
"""Fields that request unpriced or uncounted input or output. A request with one is rejected,
because ignoring the field would change the answer."""

_EMPTY: Final[tuple[object, ...]] = (None, [], {}, {"type": "text"})

_ONLY_WITH_TOOLS: Final = frozenset({"tools", "tool_choice", "parallel_tool_calls"})

_RENDERER_ARGUMENTS: Final = frozenset(
    {
        "chat_template",
        "messages",
        "conversation",
        "tools",
        "documents",
        "tokenize",
        "padding",
        "truncation",
        "max_length",
        "return_tensors",
        "return_dict",
        "tokenizer_kwargs",
        "add_generation_prompt",
        "continue_final_message",
        "return_assistant_tokens_mask",
    }
)
"""Names that `chat_template_kwargs` must not set. On some servers, they would let a customer pass
unbilled messages or replace the template."""

_SPECIAL_TOKENS: Final = ("_token", "_tokens")
"""`chat_template_kwargs` must not set names with these suffixes. For example, templates repeat
`eos_token` after each message. If a customer set it to a long text, the model would read that text
many times, but the gateway would bill it only once."""


def require_priced(fields: Mapping[str, Any]) -> None:
    """Raise InvalidInput for fields that ask for something that has no price."""
    for name in sorted(_UNPRICED & fields.keys()):
        if fields[name] is not None and fields[name] is not False:
            raise InvalidInput(
                f"the field {name!r} is not supported: remove it from the request", value=name
            )
    if (fields.get("modalities") or ["text"]) != ["text"]:
        raise Malformed("modalities", fields["modalities"], '["text"]: models write only text')
    variables = fields.get("chat_template_kwargs") or {}
    if not isinstance(variables, dict):
        raise Malformed("chat_template_kwargs", variables, "an object")
    for name in variables:
        if name in _RENDERER_ARGUMENTS or name.endswith(_SPECIAL_TOKENS):
            raise InvalidInput(f"{name!r} is not supported in chat_template_kwargs", value=name)


def forwarded(fields: Mapping[str, Any], names: Container[str]) -> dict[str, Any]:
    """Select the fields with these names for the model server."""
    # Some servers reject null and empty values, options for tools without tools, or the default
    # response format, `text`.
    left_out = frozenset() if fields.get("tools") else _ONLY_WITH_TOOLS
    return {
        name: value
        for name, value in fields.items()
        if name in names and name not in left_out and value not in _EMPTY and _fits(name, value)
    }


def unread(
    fields: Mapping[str, Any], read: Container[str], read_within: Mapping[str, Container[str]]
) -> list[str]:
    """Name the fields that ask for something, and are not in `read`. `read_within` has the objects
    of which only some fields are read."""
    names = []
    for name, value in fields.items():
        if name in read_within and isinstance(value, dict):
            names += [f"{name}.{inner}" for inner in unread(value, read_within[name], {})]
        elif name not in read or not _fits(name, value):
            is_idle = value in _EMPTY or value == _IMPLIED.get(name)
            if not (is_idle or name in _UNPRICED or name == CACHE_SALT):
                names.append(name)
    return names


def unread_by(fields: Mapping[str, Any], software: Software) -> list[str]:
    """Name the forwarded fields that ask for something, and that this software ignores."""
    return [
        name
        for name, readers in _READ_ONLY_BY.items()
        if fields.get(name) and software not in readers
    ]


def _fits(name: str, value: object) -> bool:
    return name not in _WINDOWS or (type(value) is int and -1 <= value <= _MAX_WINDOW_TOKENS)
