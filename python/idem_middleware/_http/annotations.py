"""Evaluates a view's string annotations in the view's own module.

A framework would look up their names in the module of Idem's wrapper.
"""

import contextlib
import inspect
from collections.abc import Callable
from typing import Any


def evaluate_annotations(
    signature: inspect.Signature, view: Callable[..., Any]
) -> inspect.Signature:
    """Returns the signature with its annotations evaluated in the view's module.

    An annotation stays a string if the module lacks a name that it uses.
    """
    names = getattr(inspect.unwrap(view), "__globals__", {})

    def evaluate(parameter: inspect.Parameter) -> inspect.Parameter:
        if isinstance(parameter.annotation, str):
            with contextlib.suppress(Exception):  # A name may exist only for the type checker.
                return parameter.replace(annotation=eval(parameter.annotation, names))
        return parameter

    return signature.replace(parameters=list(map(evaluate, signature.parameters.values())))
