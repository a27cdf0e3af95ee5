"""An answer as lines that can be compared: status, headers, and each value of a document under its path.

What changes from run to run is replaced (`Names`): a value that the cluster made up stands as `{new}` where it is first seen, and as
`{NUMBER:PLACE}` of that answer from then on; of a date only its form is left.
"""

from __future__ import annotations

import hashlib
import json
import re
import xml.etree.ElementTree as ElementTree
from collections.abc import Iterable, Iterator
from typing import Any

#: Headers of one connection or one moment.
UNSEEN_HEADERS = {"connection", "date", "keep-alive", "transfer-encoding"}
#: Places of what the cluster makes up; the places of later answers that name the same value follow from these.
MADE_UP = {
    "x-amz-id-2",
    "x-amz-request-id",
    "x-openstack-request-id",
    "x-subject-token",
    "x-trans-id",
    "x-manifest-etag",
    "/InitiateMultipartUploadResult/UploadId",
    "/application_credential/secret",
    "/credential/access",
    "/credential/secret",
    "/token/audit_ids",
    "/token/user/id",
}
#: The same: what a cluster has from its start, and what a POST has made.
MADE_BEFORE = re.compile(r"/projects/service/id|/credentials/[^/]+/id|/tasks/#1/id")
MADE_BY_POST = re.compile(r"(/[a-z_]+|/(registered_)?limits/#1)?/id")
#: Version ids depend on a bucket's shard, and that on which services have created their own buckets by then.
VERSION_HEADERS = ("x-amz-version-id", "x-object-version-id")
VERSION_ID = re.compile(r"[0-9a-f]{16}")
#: Drawn by chance, or different in every release, and named by no later request: only the type is compared.
UNPREDICTABLE = re.compile(r"/swift/version|/keypair/id|.*/(addr|OS-EXT-IPS-MAC:mac_addr|adminPass|hostId|OS-EXT-SRV-ATTR:(instance_name|reservation_id))")
#: Since 0.3, whose services make up too many ids to list their places: ids and secrets are known by their form.
MADE_UP_FORM = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|[a-z-]+-[0-9a-f]{32}|A[A-Z]{3}[A-Z0-9]{16,17}")
MADE_UP_SINCE_0_3 = re.compile(r"x-amzn-requestid|.*/(Account|SecretAccessKey|SessionToken|[rR]equestI[dD]|nextToken|reservationId|ticket)")
UNPREDICTABLE_SINCE_0_3 = re.compile(
    r".*/(mac_addr(ess)?|macAddress|provider:segmentation_id|(floating_|fixed_)?ip_address|(privateI|i)pAddress|publicIp|privateDnsName)"
    r"|/Error/(CanonicalRequest|StringToSign)"
)
#: The same, where the service has generated the key pair.
GENERATED = {"/keypair/private_key", "/keypair/public_key", "/keypair/fingerprint"}
#: What an element of a list is called by: the first of these sets that it has whole.
LABELS = (("Key", "VersionId"), ("Key",), ("Name",), ("name",), ("PartNumber",), ("service_id", "interface"), ("interface",), ("subdir",))
MOMENTS = (
    (re.compile(r"\b\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?"), None),
    (re.compile(r"\b[A-Z][a-z]{2}, \d\d [A-Z][a-z]{2} \d{4} \d\d:\d\d:\d\d GMT"), "Day, 00 Mon 0000 00:00:00 GMT"),
    # Seconds since 1970, from 2023 on: the files that the clients sent are older, and signed links end later.
    (re.compile(r"\b1[7-9]\d{8}(\.\d+)?\b"), None),
)
TEXT_BYTES_MAX = 300
#: A shorter id, such as an aggregate's, is counted, and would be found inside other text.
MADE_UP_CHARS_MIN = 10


class Names:
    """Values of one run, and what stands for them in the file."""

    def __init__(self, known: dict[str, str], since_0_3: bool = True) -> None:
        self.values = dict(known)
        #: Earlier recordings are read by the rules that wrote them.
        self.since_0_3 = since_0_3

    def hide_values(self, text: str) -> str:
        """The text with names for all values that are known."""
        # Glance encodes the hyphens of a marker.
        plain = text.replace("%2D", "-")
        for name, value in self.values.items():
            if value in plain:
                text = text.replace(value, f"{{{name}}}").replace(value.replace("-", "%2D"), f"{{{name}}}")
        return text

    def hide(self, text: str) -> str:
        """The text as it is in every run."""
        text = self.hide_values(text)
        for moment, form in MOMENTS:
            text = moment.sub(form or (lambda found: re.sub(r"\d", "0", found[0])), text)
        return text

    def fill(self, text: str) -> str:
        """The text as it must be in this run."""
        return re.sub(r"\{([^{}]+)\}", lambda found: self.values.get(found[1], found[0]), text)

    def learn(self, number: int, method: str, target: str, lines: list[tuple[str, str]]) -> None:
        """Remembers what the cluster made up in an answer."""
        seen = set(self.values.values())
        hides_md5 = ("x-amz-server-side-encryption", "aws:kms") in lines or "x-amz-server-side-encryption-customer-algorithm" in dict(lines)
        for place, value in lines:
            value = value.strip('"[]')
            if place in VERSION_HEADERS and VERSION_ID.fullmatch(value) and method not in ("GET", "HEAD") and value not in target:
                # Each shard counts its own, so a later request means the newest version with that id.
                self.values = {f"{number}:{place}": value} | self.values
            made = place in MADE_UP or (MADE_BY_POST if method == "POST" else MADE_BEFORE).fullmatch(place)
            if self.since_0_3:
                if len(value) < MADE_UP_CHARS_MIN:
                    continue
                made = made or MADE_UP_SINCE_0_3.fullmatch(place) or MADE_UP_FORM.fullmatch(value) or (hides_md5 and place == "etag")
            if made and value not in seen:
                self.values[f"{number}:{place}"] = value
                seen.add(value)


def answer_lines(number: int, method: str, target: str, status: int, headers: Iterable[tuple[str, str]], body: bytes, names: Names) -> list[str]:
    """The answer to request `number`, ready to be compared."""
    found = list(headers_seen(method, headers, body)) + list(body_seen(body, names))
    names.learn(number, method, target, found)
    lines = [f"= {status}"]
    generated = GENERATED if "/keypair/private_key" in dict(found) else ()
    for place, value in found:
        text = names.hide(value)
        if place in generated or UNPREDICTABLE.fullmatch(place):
            text = "{any text}" if re.fullmatch(r'".+"', value) else re.sub(r"^\d+$", "{any number}", value)
        elif names.since_0_3 and value != "null" and UNPREDICTABLE_SINCE_0_3.fullmatch(place):
            text = "{any}"
        first_seen = text.strip('"[]') == f"{{{number}:{place}}}"
        lines.append(f"{names.hide(place)}: {'{new}' if first_seen else text}".rstrip())
    return lines


def headers_seen(method: str, headers: Iterable[tuple[str, str]], body: bytes) -> Iterator[tuple[str, str]]:
    for name, value in sorted((name.lower(), value) for name, value in headers):
        # The length of a document says nothing that the document does not.
        if name not in UNSEEN_HEADERS and (name != "content-length" or method == "HEAD" or document(body) is None):
            yield name, value


def body_seen(body: bytes, names: Names) -> Iterator[tuple[str, str]]:
    content = document(body)
    if content is not None:
        yield from leaves(content, "", names, isinstance(content, Xml))
    elif 0 < len(body) <= TEXT_BYTES_MAX:
        yield "/", json.dumps(body.decode(errors="replace"), ensure_ascii=False)
    elif body:
        yield "/", f"{len(body)} bytes, md5 {hashlib.md5(body, usedforsecurity=False).hexdigest()}"


class Xml(dict[str, Any]):
    """The outermost element of a document in XML."""


def document(body: bytes) -> Any:
    """What JSON or XML says; None when it is neither."""
    try:
        if body.lstrip()[:1] == b"<":
            root = ElementTree.fromstring(body)
            space = {"xmlns": root.tag[1:].split("}")[0]} if "}" in root.tag else {}
            return Xml({root.tag.split("}")[-1]: {**space, **(children(root) or {"text": root.text or ""})}})
        if body.lstrip()[:1] in (b"{", b"["):
            return json.loads(body)
    except (ValueError, ElementTree.ParseError):
        pass
    return None


def children(element: ElementTree.Element) -> dict[str, Any]:
    """Repeated elements become a list, as they would be in JSON."""
    found: dict[str, list[Any]] = {name.split("}")[-1]: [value] for name, value in element.attrib.items()}
    for child in element:
        found.setdefault(child.tag.split("}")[-1], []).append(children(child) if len(child) else child.text or "")
    return {tag: values[0] if len(values) == 1 else values for tag, values in found.items()}


def leaves(value: Any, path: str, names: Names, xml: bool) -> Iterator[tuple[str, str]]:
    """Each single value under its path. Elements of a list are found by their names, so that one more of them moves no other."""
    if isinstance(value, dict) and value:
        for key in sorted(value):
            yield from leaves(value[key], f"{path}/{key}", names, xml)
    elif isinstance(value, list) and any(isinstance(element, dict) for element in value):
        labelled = with_labels(value, names)
        yield path or "/", " ".join(label for label, _ in labelled)
        for label, element in labelled:
            yield from leaves(element, f"{path}/{label}", names, xml)
    else:
        yield path or "/", value.replace("\n", "\\n") if xml and isinstance(value, str) else json.dumps(value, ensure_ascii=False)


def with_labels(elements: list[Any], names: Names) -> list[tuple[str, Any]]:
    """Where elements have ids, their order is that of the ids, and means nothing."""
    if all(isinstance(element, dict) and not element.keys().isdisjoint(("id", "links", "prior_role")) for element in elements):
        elements = sorted(elements, key=lambda element: (label_of(element), names.hide(without_ids(element))))
    found: list[tuple[str, Any]] = []
    for element in elements:
        label = label_of(element)
        same = sum(1 for other, _ in found if other.split("#")[0] == label)
        found.append((f"{label}#{same + 1}" if same or not label else label, element))
    return found


def without_ids(element: dict[str, Any]) -> str:
    return json.dumps({name: value for name, value in element.items() if name not in ("id", "links")}, sort_keys=True)


def label_of(element: Any) -> str:
    for fields in LABELS:
        if isinstance(element, dict) and all(isinstance(element.get(field), str | int) for field in fields):
            return "-".join(str(element[field]) for field in fields)
    return ""
