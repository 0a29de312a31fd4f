"""Compares a state with its decoded snapshot, more strictly than == does.

Types and the order of keys count, and a mutable object that the state has in two places must be one
object in the copy too.
"""

import dataclasses
from collections import deque
from collections.abc import Mapping, Set
from types import MemberDescriptorType
from typing import Any

_SCALARS = (str, int, bool, bytes, type(None))


def check_same(state: object, copy: object) -> None:
    """Raises ValueError, which names the first difference."""
    _Comparison().compare(state, copy, "state")


def _is_immutable(value: Any) -> bool:
    if dataclasses.is_dataclass(value):
        return bool(getattr(value, "__dataclass_params__").frozen)
    return isinstance(value, tuple | frozenset)


def _is_value(value: Any) -> bool:
    """Whether == tells all about it, as for a datetime or a Decimal."""
    kind: Any = type(value)
    is_container = isinstance(value, tuple | frozenset) or dataclasses.is_dataclass(value)
    return not is_container and kind.__hash__ is not None and kind.__eq__ is not object.__eq__


def _attributes(value: Any) -> dict[str, object]:
    found = dict(getattr(value, "__dict__", {}))
    for kind in type(value).__mro__:
        for name, slot in vars(kind).items():
            if isinstance(slot, MemberDescriptorType) and not name.startswith("__"):
                found[name] = getattr(value, name, None)
    return found


class _Comparison:
    def __init__(self) -> None:
        # The mutable objects of each side by id, with their places. Holding them keeps ids unique.
        self._originals: dict[int, tuple[str, object]] = {}
        self._copies: dict[int, tuple[str, object]] = {}

    def compare(self, value: Any, copy: Any, path: str) -> None:
        kind = type(value)
        if kind is not type(copy):
            raise ValueError(f"{path} changes from {kind.__name__} to {type(copy).__name__}")
        if value is copy or (callable(value) and hasattr(value, "__code__")):
            return  # code is not state, such as the lambda of a defaultdict
        if kind in _SCALARS or _is_value(value):
            if value != copy and (value == value or copy == copy):  # NaN differs from itself
                raise ValueError(f"{path} changes its value")
        elif _is_immutable(value) or self._is_new_pair(value, copy, path):
            self._compare_content(value, copy, path)

    def _is_new_pair(self, value: object, copy: object, path: str) -> bool:
        first, partner = self._originals.get(id(value), (None, None))
        if partner is copy:
            return False
        if first:
            raise ValueError(f"{first} and {path} are one object, and become two")
        if id(copy) in self._copies:
            raise ValueError(f"{self._copies[id(copy)][0]} and {path} become one object")
        self._originals[id(value)] = path, copy
        self._copies[id(copy)] = path, value
        return True

    def _compare_content(self, value: Any, copy: Any, path: str) -> None:
        is_container = isinstance(value, Mapping | Set | list | tuple | deque)
        if is_container and len(value) != len(copy):
            raise ValueError(f"{path} changes its length")
        if isinstance(value, Mapping):
            for (key, member), (copied_key, copied) in zip(value.items(), copy.items()):
                if key in copy and key != copied_key:
                    raise ValueError(f"{path} changes the order of its keys")
                self.compare(key, copied_key, f"the key {key!r:.40} of {path}")
                self.compare(member, copied, f"{path}[{key!r:.40}]")
        elif isinstance(value, Set):
            self._compare_sets(value, copy, path)
        elif is_container:
            for index, (element, copied) in enumerate(zip(value, copy)):
                self.compare(element, copied, f"{path}[{index}]")
        if isinstance(value, deque) and value.maxlen != copy.maxlen:
            raise ValueError(f"{path} changes its maxlen")
        if type(value) not in (dict, list):
            self._compare_attributes(value, copy, path, is_container)

    def _compare_sets(self, value: Set[object], copy: Set[object], path: str) -> None:
        copies = {element: element for element in copy}
        for element in value:
            if element not in copies:
                raise ValueError(f"{path} loses the element {element!r:.40}")
            self.compare(element, copies[element], f"an element of {path}")

    def _compare_attributes(self, value: Any, copy: Any, path: str, is_container: bool) -> None:
        attributes, copies = _attributes(value), _attributes(copy)
        if differing := attributes.keys() ^ copies.keys():
            raise ValueError(f"{path} gains or loses the attribute {min(differing)}")
        for name, attribute in attributes.items():
            self.compare(attribute, copies[name], f"{path}.{name}")
        is_opaque = not (is_container or attributes or hasattr(value, "__dict__"))
        if is_opaque and value != copy:  # such as a bytearray
            raise ValueError(f"{path} changes its value")
