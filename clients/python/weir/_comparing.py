"""Compares a state with its decoded snapshot, more strictly than == does.

Types and the order of keys count, and a mutable object that the state has in two places must be one
object in the copy too.
"""

import dataclasses
from collections import deque
from collections.abc import Mapping, Set
from types import MemberDescriptorType
from typing import Any

_SCALARS = frozenset((str, int, float, bool, bytes, type(None)))
# The classes of these modules are values, although they have attributes.
_VALUE_MODULES = ("datetime", "fractions", "ipaddress", "pathlib", "uuid")
_CONTAINERS = (list, tuple, deque, Mapping, Set)

# A place in the state: the path of its owner, a format for the step, and the step's key. Only an
# error turns it into text.
_Path = tuple[Any, str, object]


def check_same(state: object, copy: object) -> None:
    """Raises ValueError, which names the first difference."""
    _Comparison().compare(state, copy, (None, "state", None))


def _text_of(path: _Path) -> str:
    owner, step, key = path
    return step.format(owner and _text_of(owner), key)


def _difference(path: _Path, change: str) -> ValueError:
    return ValueError(f"{_text_of(path)} {change}")


def _is_immutable(value: Any) -> bool:
    if dataclasses.is_dataclass(value):
        return bool(getattr(value, "__dataclass_params__").frozen)
    return isinstance(value, tuple | frozenset)


def _resembles_value(value: Any) -> bool:
    """True for a Decimal, but also for an entity whose == compares only its id."""
    kind: Any = type(value)
    if kind.__hash__ is None or kind.__eq__ is object.__eq__:
        return False
    return not (isinstance(value, _CONTAINERS) or dataclasses.is_dataclass(value))


def _is_value(value: Any) -> bool:
    """Whether == tells all about it, as for a datetime or a Decimal."""
    return _resembles_value(value) and (
        type(value).__module__.partition(".")[0] in _VALUE_MODULES or not _attributes(value)
    )


def _attributes(value: Any) -> dict[str, object]:
    found = dict(getattr(value, "__dict__", {}))
    for kind in type(value).__mro__:
        for name, slot in vars(kind).items():
            if isinstance(slot, MemberDescriptorType) and not name.startswith("__"):
                found[name] = getattr(value, name, None)
    return found


def _check_equal(value: Any, copy: Any, path: _Path) -> None:
    if value != copy and (value == value or copy == copy):  # NaN differs from itself
        raise _difference(path, "changes its value")


class _Comparison:
    def __init__(self) -> None:
        # The mutable objects of each side by id, with their places. Holding them keeps ids unique.
        self._originals: dict[int, tuple[_Path, object, object]] = {}
        self._copies: dict[int, _Path] = {}

    def compare(self, value: Any, copy: Any, path: _Path) -> None:
        kind = type(value)
        if kind is not type(copy):
            raise _difference(path, f"changes from {kind.__name__} to {type(copy).__name__}")
        if value is copy:
            return
        if kind is dict or kind is list:
            if self._is_new_pair(value, copy, path):
                self._compare_members(value, copy, path)
        elif kind in _SCALARS or (_is_value(value) and _is_value(copy)):
            _check_equal(value, copy, path)
        elif callable(value) and hasattr(value, "__code__"):
            return  # code is not state, such as the lambda of a defaultdict
        elif _is_immutable(value) or self._is_new_pair(value, copy, path):
            self._compare_object(value, copy, path)

    def _is_new_pair(self, value: object, copy: object, path: _Path) -> bool:
        if known := self._originals.get(id(value)):
            first, _, partner = known
            if partner is copy:
                return False
            raise _difference(first, f"and {_text_of(path)} are one object, and become two")
        if id(copy) in self._copies:
            raise _difference(self._copies[id(copy)], f"and {_text_of(path)} become one object")
        self._originals[id(value)] = path, value, copy
        self._copies[id(copy)] = path
        return True

    def _compare_members(self, value: Any, copy: Any, path: _Path) -> None:
        """Most members are equal scalars, so the loops pass them without a call."""
        if len(value) != len(copy):
            raise _difference(path, "changes its length")
        if isinstance(value, (list, tuple, deque)):
            for index, (member, copied) in enumerate(zip(value, copy)):
                kind = type(member)
                if kind not in _SCALARS or kind is not type(copied) or member != copied:
                    self.compare(member, copied, (path, "{}[{}]", index))
        elif isinstance(value, (dict, Mapping)):
            for (key, member), (copied_key, copied) in zip(value.items(), copy.items()):
                if type(key) is not str or type(copied_key) is not str or key != copied_key:
                    if key in copy and key != copied_key:
                        raise _difference(path, "changes the order of its keys")
                    self.compare(key, copied_key, (path, "the key {1!r:.40} of {0}", key))
                kind = type(member)
                if kind not in _SCALARS or kind is not type(copied) or member != copied:
                    self.compare(member, copied, (path, "{}[{!r:.40}]", key))
        else:
            self._compare_sets(value, copy, path)

    def _compare_sets(self, value: Set[object], copy: Set[object], path: _Path) -> None:
        copies = {element: element for element in copy}
        for element in value:
            if element not in copies:
                raise _difference(path, f"loses the element {element!r:.40}")
            self.compare(element, copies[element], (path, "an element of {}", None))

    def _compare_object(self, value: Any, copy: Any, path: _Path) -> None:
        if is_container := isinstance(value, _CONTAINERS):
            self._compare_members(value, copy, path)
        if isinstance(value, deque) and value.maxlen != copy.maxlen:
            raise _difference(path, "changes its maxlen")
        attributes, copies = _attributes(value), _attributes(copy)
        if differing := attributes.keys() ^ copies.keys():
            raise _difference(path, f"gains or loses the attribute {min(differing)}")
        for name, attribute in attributes.items():
            self.compare(attribute, copies[name], (path, "{}.{}", name))
        is_opaque = not (is_container or attributes or hasattr(value, "__dict__"))
        if is_opaque or _resembles_value(value):  # such as a bytearray, or a subclass of str
            _check_equal(value, copy, path)
