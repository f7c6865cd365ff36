"""The variables of a running ``for`` loop that carry values from one iteration to the next."""

from __future__ import annotations

import ctypes
import dis
import functools
import sys
from collections.abc import Iterator, MutableMapping
from types import CodeType, FrameType
from typing import Any, NamedTuple

_SCOPES = ("FAST", "NAME", "GLOBAL", "DEREF")
_ENDS = ("RETURN_VALUE", "RETURN_CONST", "RAISE_VARARGS", "RERAISE")
_ALWAYS_JUMPS = ("JUMP_FORWARD", "JUMP_ABSOLUTE", "JUMP_BACKWARD", "JUMP_BACKWARD_NO_INTERRUPT")


class Names(NamedTuple):
    """The variables of a loop."""

    is_loop: bool = False
    live: frozenset[str] = frozenset()  # those that may be read before they are next assigned
    assigned: frozenset[str] = frozenset()  # those of ``live`` that the loop's body assigns


def _accesses(instruction: dis.Instruction) -> list[tuple[str, str]]:
    """Return ("LOAD" or "STORE", name) for each variable that an instruction uses. Some instructions use two."""
    words = instruction.opname.split("_")
    if not any(scope in words for scope in _SCOPES) or "CLEAR" in words:
        return []
    names = instruction.argval if isinstance(instruction.argval, tuple) else (instruction.argval,)
    return list(zip((word for word in words if word in ("LOAD", "STORE")), names))


def _read_by_functions(code: CodeType) -> set[str]:
    """Return the variables of ``code`` that the functions defined in it may read."""
    names = set(code.co_cellvars)
    for inner in code.co_consts:
        if isinstance(inner, CodeType):
            names |= {i.argval for i in dis.get_instructions(inner) if i.opname == "LOAD_GLOBAL"} | _read_by_functions(inner) - set(inner.co_cellvars)
    return names


@functools.cache
def names_at(code: CodeType, call: int) -> Names:
    """Analyze the ``for`` loop over the result of the call at offset ``call``, if there is one."""
    instructions = list(dis.get_instructions(code))
    index = {instruction.offset: i for i, instruction in enumerate(instructions)}
    after = [i for i in instructions if i.offset > call and i.opname != "EXTENDED_ARG"]
    if [i.opname for i in instructions if i.offset <= call][-1] == "PRECALL":  # Python 3.11 may not have reached the CALL
        del after[0]
    if [i.opname for i in after[:2]] != ["GET_ITER", "FOR_ITER"]:
        return Names()
    head = index[after[1].offset]
    accesses = [_accesses(instruction) for instruction in instructions]
    live: list[frozenset[str]] = [frozenset()] * (len(instructions) + 1)
    changed = True
    while changed:
        changed = False
        for i, instruction in reversed(list(enumerate(instructions))):
            names = frozenset() if instruction.opname in _ENDS + _ALWAYS_JUMPS else live[i + 1]
            if instruction.opcode in dis.hasjrel or instruction.opcode in dis.hasjabs:
                names |= live[index[instruction.argval]]
            for access, name in reversed(accesses[i]):
                names = names | {name} if access == "LOAD" else names - {name}
            changed |= names != live[i]
            live[i] = names
    body = accesses[head : index[after[1].argval]]
    carried = live[head] | _read_by_functions(code)
    return Names(True, carried, carried & {name for each in body for access, name in each if access == "STORE"})


class Variables(MutableMapping[str, Any]):
    """The given local and global variables of a frame."""

    def __init__(self, frame: FrameType, names: frozenset[str]) -> None:
        code = frame.f_code
        self.frame, self._names = frame, sorted(names)
        self._locals = {*code.co_varnames, *code.co_cellvars, *code.co_freevars}

    def _scope(self, name: str) -> Any:
        return self.frame.f_locals if name in self._locals else self.frame.f_globals

    def items(self) -> Any:
        own, shared = self.frame.f_locals, self.frame.f_globals  # f_locals copies all variables each time
        return [(name, scope[name]) for name in self._names if name in (scope := own if name in self._locals else shared)]

    def __getitem__(self, name: str) -> Any:
        return self._scope(name)[name]

    def __setitem__(self, name: str, value: Any) -> None:
        self._scope(name)[name] = value
        if name in self._locals and sys.version_info < (3, 13):  # since then, f_locals writes through
            ctypes.pythonapi.PyFrame_LocalsToFast(ctypes.py_object(self.frame), 0)

    def __delitem__(self, name: str) -> None:
        raise TypeError("variables can't be deleted")

    def __iter__(self) -> Iterator[str]:
        return (name for name, _ in self.items())

    def __len__(self) -> int:
        return len(self.items())
