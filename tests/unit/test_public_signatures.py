"""Python evaluates annotations on request, which fails for a type that only a checker imports."""

import inspect
import pydoc
from functools import cached_property

import pytest

import rackstream
import rackstream.client


def public_callables():
    for package in (rackstream, rackstream.client):
        for name in package.__all__:
            public = getattr(package, name)
            if inspect.isfunction(public):
                yield public
            elif inspect.isclass(public):
                yield from methods_of(public)


def methods_of(public):
    for name, member in inspect.getmembers_static(public):
        if isinstance(member, property):
            member = member.fget
        elif isinstance(member, cached_property):
            member = member.func
        elif isinstance(member, classmethod | staticmethod):
            member = member.__func__
        if inspect.isfunction(member) and (name == "__init__" or not name.startswith("_")):
            yield member


@pytest.mark.parametrize("describe", [inspect.signature, pydoc.render_doc])
def test_public_function__signature_or_help__names_its_parameters(describe):
    functions = set(public_callables())
    assert {rackstream.local, rackstream.PlatformClient.claim} <= functions

    for function in functions:
        code = inspect.unwrap(function).__code__
        description = str(describe(function))
        assert all(name in description for name in code.co_varnames[: code.co_argcount]), function
