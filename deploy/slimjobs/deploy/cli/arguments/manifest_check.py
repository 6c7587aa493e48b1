"""Finds the jobs configurations and the CronJobs in manifests, and reads them as a node would."""

from __future__ import annotations

import base64
import re
from collections.abc import Iterator, Mapping, Sequence
from pathlib import PurePosixPath
from typing import Final, NamedTuple

import msgspec

from slimjobs.core.configuration.advice.alert_advice import alert_advice
from slimjobs.core.configuration.advice.shell_advice import shell_advice
from slimjobs.core.configuration.document.jobs import Configuration, read_texts
from slimjobs.core.configuration.document.texts import ConfigurationText, is_read_in_folder, is_yaml_name
from slimjobs.core.configuration.fields.job_fields import ANNOTATION_PREFIX
from slimjobs.core.configuration.nearest import is_typo, nearest
from slimjobs.core.configuration.settings.earlier_variables import EARLIER_CONFIGURATION, read_earlier_variables
from slimjobs.core.configuration.settings.settings import PREFIXES, read_settings, unknown_settings, value_problems
from slimjobs.core.configuration.severity import InputWarning, strict_warning
from slimjobs.core.node.host import detect_environment
from slimjobs.core.orchestrators.kubernetes.discovery.cron_job_problems import (
    CronJobError,
    CronJobPlace,
    CronJobWarning,
)
from slimjobs.core.orchestrators.kubernetes.discovery.cron_jobs import CronJob, read_cron_job
from slimjobs.core.ports import FoundDefinition
from slimjobs.core.visible_text import visible
from slimjobs.deploy.cli.arguments.manifests import ManifestValue, read_manifest

VARIABLE: Final = "SlimFaas__JobsConfiguration"
FILE_VARIABLE: Final = "SlimFaas__JobsConfigurationFile"

_HAS_CONFIGURATIONS: Final = re.compile(r'"Configurations"\s*:\s*\{')
_HAS_YAML_CONFIGURATIONS: Final = re.compile("(?m)^Configurations:")
_KINDS: Final = ("ConfigMap", "CronJob")
_REFERENCES: Final = {"configMapKeyRef": "ConfigMap", "secretKeyRef": "Secret"}
_VOLUMES: Final = {"configMap": "ConfigMap", "secret": "Secret"}

_Key = tuple[str, str, str]
"""The kind and name of a ConfigMap or Secret, and a key in it."""


class _Text(NamedTuple):
    """A value that holds a configuration or a part of one. `file` is its name in the pod; a variable has none."""

    owner: ManifestValue
    value: ManifestValue
    is_base64: bool = False
    file: str = ""


class _Mounted(NamedTuple):
    """A path within the volume of a ConfigMap or Secret. `items` has its keys by path, if the volume lists them."""

    kind: str
    name: str
    path: PurePosixPath
    items: Mapping[PurePosixPath, str]

    @property
    def is_folder(self) -> bool:
        return not self.path.name or any(each.parent == self.path for each in self.items)

    @property
    def key(self) -> _Key:
        return self.kind, self.name, self.items.get(self.path, str(self.path))


class ManifestCheck:
    """Collects the configurations and CronJobs in a set of manifests, each with its place, and their problems.

    Call `add` for each file, then `finish`.
    """

    def __init__(self) -> None:
        self.problems: list[str] = []
        self.warnings: list[InputWarning] = []
        self.advice: list[str] = []
        self.configurations: list[tuple[str, Configuration]] = []
        self.cron_jobs: list[tuple[str, FoundDefinition]] = []
        self.settings: dict[str, str] = {}  # those that containers give literally, by their lower-case names
        self._objects: list[ManifestValue] = []
        self._variable_keys: set[_Key] = set()
        self._file_names: dict[_Key, str] = {}
        self._folder_keys: set[_Key] = set()

    def add(self, text: str, file: str) -> None:
        """Read the objects of one file."""
        objects, errors = read_manifest(text, file)
        self._objects += objects
        self.problems += errors

    def finish(self) -> None:
        """Check the objects of all files together, since a variable may refer to a ConfigMap in another file."""
        for each in self._objects:
            pod = each if each.at("kind").text == "Pod" else each.at("spec", "template")
            for container in pod.at("spec", "containers").items():
                self._check_container(each, pod, container)
        is_referenced = self._file_names or self._folder_keys or self._variable_keys or self.configurations
        # Without a workload that says how they are mounted, YAML files of jobs are taken to be a folder.
        for each in () if is_referenced else filter(_has_yaml_jobs, self._objects):
            self._check_folder(_place(each, each), [_Mounted(*_identity(each), PurePosixPath(), {})])
        for each in self._objects:
            kind = each.at("kind").text
            if kind == "CronJob":
                self._check_cron_job(each)
            elif kind in _REFERENCES.values():
                self._check_data(each)
            elif not kind:
                self.warnings.append(strict_warning(f"{each.place()}: it has no 'kind', so it was not checked"))
            elif meant := [known for known in _KINDS if is_typo(kind.casefold(), known.casefold())]:
                self.problems.append(f"{each.place()}: unknown kind '{visible(kind)}'; did you mean '{meant[0]}'?")
            elif not re.fullmatch("[A-Za-z0-9]+", kind):
                self.problems.append(f"{each.place()}: '{visible(kind)}' is not a kind")

    def _check_container(self, workload: ManifestValue, pod: ManifestValue, container: ManifestValue) -> None:
        variables = {each.at("name").text.casefold(): each for each in container.at("env").items()}
        for name, each in variables.items():
            if name.startswith(PREFIXES) and name != VARIABLE.casefold():
                self._check_setting(workload, each.at("name").text, each.at("value"))
        names = {each.at("name").text: "set" for each in variables.values()}
        for earlier in list(read_earlier_variables(names, variables, default_directory_used=False)):
            self.warnings.append(
                strict_warning(f"{_place(workload, variables[earlier.name.casefold()])}: {earlier.warning}")
            )
            if earlier.key:
                variables[earlier.key.casefold()] = variables[earlier.name.casefold()]
        variable, file = variables.get(VARIABLE.casefold()), variables.get(FILE_VARIABLE.casefold())
        has_text = variable is not None and self._check_variable(workload, variable)
        if file is not None and (path := file.at("value").text.strip()):
            sources = [] if "$(" in path else list(_mounted(pod, container, PurePosixPath(path)))
            needed_by = f"{_place(workload, file)}: {visible(path)}"
            if any(each.is_folder for each in sources):
                self._check_folder(needed_by, [each for each in sources if each.is_folder])
            else:
                keys = [each.key for each in sources if each.path in each.items or not each.items]
                self._file_names |= dict.fromkeys(keys, PurePosixPath(path).name)
                self._require_key(needed_by, keys, is_optional=False)
            if has_text:
                self.problems.append(f"{_place(workload, file)}: {VARIABLE} and {FILE_VARIABLE} are both set")

    # Check each setting alone, since the others may come from flags, references or the host. Skip a value with
    # `$(VAR)`, which only the kubelet can expand.
    def _check_setting(self, workload: ManifestValue, name: str, value: ManifestValue) -> None:
        place = _place(workload, value)
        self._require_string(workload, value)
        text, host = "" if "$(" in value.text else value.text, detect_environment({})
        if text:
            self.settings[name.casefold()] = text
        result = read_settings({name: text}, {}, host)
        self.problems += (f"{place}: {each}" for each in value_problems(name, text, host))
        # An unknown setting fails `--strict` here, whereas in a shell's environment it only gets advice.
        unknown = [strict_warning(each) for each in unknown_settings([name])]
        self.warnings += (each.prefixed(f"{place}: ") for each in unknown or result.warnings)

    def _check_variable(self, workload: ManifestValue, variable: ManifestValue) -> bool:
        """Check the variable that holds the jobs configuration. Returns True if it is known not to be empty."""
        value = variable.at("value")
        if has_text := not _is_blank(value):
            self._check_configuration(_Text(workload, value))
        for field, kind in _REFERENCES.items():
            reference = variable.at("valueFrom", field)
            if reference.value is not None:
                key = kind, reference.at("name").text, reference.at("key").text
                self._variable_keys.add(key)
                is_optional = reference.at("optional").value is True
                found = self._require_key(f"{_place(workload, reference)}: {VARIABLE}", [key], is_optional=is_optional)
                has_text = found is not None and not _is_blank(found)
        return has_text

    def _require_key(self, needed_by: str, keys: Sequence[_Key], *, is_optional: bool) -> ManifestValue | None:
        """The value of the first of these keys that the manifests have. If they have none, reports why."""
        entries = {(*_identity(each), key): value for each in self._objects for key, value, _ in _entries(each)}
        found = next((entries[key] for key in keys if key in entries), None)
        if keys and found is None:
            unknown = [key for key in keys if key[:2] not in map(_identity, self._objects)]
            kind, name, key = (unknown or keys)[0]
            start = f"{needed_by} comes from the {kind} '{visible(name)}'"
            if unknown:
                self.warnings.append(strict_warning(f"{start}, which is not in these files and was not checked"))
            elif is_optional:
                self.warnings.append(strict_warning(f"{start}, which has no '{visible(key)}'"))
            else:
                self.problems.append(f"{start}, which has no '{visible(key)}'")
        return found

    def _check_folder(self, needed_by: str, sources: Sequence[_Mounted]) -> None:
        """Check the files of these volumes as one configuration, unless a part of it is not in the manifests."""
        holders = {_identity(each): each for each in self._objects}
        texts, missing = [], []
        for kind, name, folder, items in sources:
            if (holder := holders.get((kind, name))) is None:
                missing.append((kind, name, ""))
                continue
            entries = {key: _Text(holder, value, is_base64) for key, value, is_base64 in _entries(holder)}
            for path, key in (items or {PurePosixPath(key): key for key in entries}).items():
                if path.parent == folder and is_read_in_folder(path.name):
                    self._folder_keys.add((kind, name, key))
                    if key in entries:
                        texts.append(entries[key]._replace(file=path.name))
                    else:
                        missing.append((kind, name, key))
        if missing:
            self._require_key(needed_by, missing, is_optional=False)
        elif texts:
            self._check_configuration(*texts)
        else:
            self.problems.append(f"{needed_by} has no .json, .yaml or .yml file")

    def _check_data(self, holder: ManifestValue) -> None:
        for key, value, is_base64 in _entries(holder):
            if (*_identity(holder), key) in self._folder_keys:
                continue
            file = self._file_names.get((*_identity(holder), key), "")
            is_variable = key.casefold() == VARIABLE.casefold() or (*_identity(holder), key) in self._variable_keys
            is_used = bool(file) or is_variable
            if is_variable and not file and _is_blank(value):
                continue
            is_misspelled = not is_used and key.casefold() != FILE_VARIABLE.casefold() and _resembles_variable(key)
            if is_misspelled and key == EARLIER_CONFIGURATION:
                [earlier] = read_earlier_variables({key: "set"}, (), default_directory_used=False)
                self.warnings.append(strict_warning(f"{_place(holder, value)}: {earlier.warning}"))
            elif is_misspelled:
                self.warnings.append(
                    strict_warning(f"{_place(holder, value)}: unknown key '{visible(key)}'; did you mean '{VARIABLE}'?")
                )
            if is_used or is_misspelled or _HAS_CONFIGURATIONS.search(value.text):
                self._check_configuration(_Text(holder, value, is_base64, file))

    def _check_configuration(self, *parts: _Text) -> None:
        texts = [text for part in parts if (text := self._decode(part)) is not None]
        if len(texts) < len(parts):
            return
        result = read_texts(texts)
        if result.configuration is not None:
            place = _place(parts[0].owner, parts[0].value)
            self.configurations.append((place, result.configuration))
            self.advice += (f"{place}: {each}" for each in alert_advice(result.configuration))
            self.advice += (f"{place}: {each}" for each in shell_advice(result.configuration))
        for owner, value, is_base64, file in parts:
            place = _place(owner, value)
            self.advice += (f"{place}: in {each}" for each in result.advice if each.file == file)
            problems = [each for each in result.problems if (each.file or parts[-1].file) == file]
            for problem in problems:
                if value.is_literal_block and not is_base64 and problem.line:
                    self.problems.append(f"{_place(owner, value, problem.line)}: {problem.path}: {problem.text}")
                else:
                    self.problems.append(f"{place}: in the value, {msgspec.structs.replace(problem, file='')}")
            if problems and value.has_joined_lines and re.search(r"\s(#|//)", value.text):
                self.problems.append(f"{place}: YAML joins these lines, so a comment hides those after it; use '|'")

    def _decode(self, part: _Text) -> ConfigurationText | None:
        owner, value, is_base64, file = part
        if not isinstance(value.value, str):
            language = "YAML" if is_yaml_name(file) else "JSON"
            advice = f"write '|' after the key, and the {language} below"
            self.problems.append(f"{_place(owner, value)}: expected a string with {language} in it; {advice}")
            return None
        try:
            content = base64.b64decode("".join(value.text.split()), validate=True) if is_base64 else value.text
        except ValueError:
            self.problems.append(f"{_place(owner, value)}: expected base64")
            return None
        return ConfigurationText(content, file, is_yaml_name(file))

    def _check_cron_job(self, manifest: ManifestValue) -> None:
        annotations = manifest.at("metadata", "annotations").members()
        metadata = {"name": manifest.at("metadata", "name").text, "annotations": _as_strings(annotations)}
        try:
            encoded = msgspec.json.encode({"metadata": metadata, "spec": manifest.at("spec").value or {}})
            cron_job = msgspec.json.decode(encoded, type=CronJob)
        except (msgspec.MsgspecError, UnicodeError) as error:
            self.problems.append(f"{_place(manifest, manifest)}: {error}")
            return
        if not cron_job.declares:
            if any(key.startswith(ANNOTATION_PREFIX) for key in annotations) and "SlimFaas/Job" not in annotations:
                self.warnings.append(
                    strict_warning(f'{_place(manifest, manifest)}: it declares no job without SlimFaas/Job: "true"')
                )
            return
        for value in (*annotations.values(), *_further_strings(manifest)):
            self._require_string(manifest, value)
        errors: list[CronJobError] = []
        warnings: list[CronJobWarning] = []
        found = read_cron_job(cron_job, errors, warnings)
        self.problems += (f"{_place_in_cron_job(manifest, place)}: {text}" for place, text in errors)
        placed = [warning.prefixed(f"{_place_in_cron_job(manifest, place)}: ") for place, warning in warnings]
        if found.definition is None:
            self.problems += (each.text for each in placed)
        else:
            self.cron_jobs.append((_place(manifest, manifest), found))
            self.warnings += placed

    def _require_string(self, owner: ManifestValue, value: ManifestValue) -> None:
        """Report a value that lacks its quotes. The API server would refuse the whole object."""
        if not isinstance(value.value, str | None):
            self.problems.append(f"{_place(owner, value)}: {_quoting_advice(value)}")


def _identity(manifest: ManifestValue) -> tuple[str, str]:
    return manifest.at("kind").text, manifest.at("metadata", "name").text


def _place(owner: ManifestValue, value: ManifestValue, line: int = 0) -> str:
    kind, name = _identity(owner)
    return f"{value.place(line)}, {visible(kind)} {visible(name)}"


def _place_in_cron_job(manifest: ManifestValue, place: CronJobPlace) -> str:
    value = manifest.at(*place.steps)
    return _place(manifest, value, place.line if value.is_literal_block else 0)


def _entries(holder: ManifestValue) -> Iterator[tuple[str, ManifestValue, bool]]:
    """The keys and values of a ConfigMap or Secret, and whether each is in base64."""
    for section in ("data", "binaryData", "stringData"):
        is_base64 = section == ("data" if holder.at("kind").text == "Secret" else "binaryData")
        yield from ((key, value, is_base64) for key, value in holder.at(section).members().items())


def _has_yaml_jobs(holder: ManifestValue) -> bool:
    return any(is_yaml_name(key) and _HAS_YAML_CONFIGURATIONS.search(value.text) for key, value, _ in _entries(holder))


def _mounted(pod: ManifestValue, container: ManifestValue, file: PurePosixPath) -> Iterator[_Mounted]:
    """The ConfigMaps and Secrets that may be mounted at this path of the container.

    There can be several, since a projected volume has several sources.
    """
    mounts = [each for each in container.at("volumeMounts").items() if file.is_relative_to(each.at("mountPath").text)]
    if not mounts:
        return
    mount = max(mounts, key=lambda each: len(each.at("mountPath").text))
    path = mount.at("subPath").text / file.relative_to(mount.at("mountPath").text)
    volumes = [each for each in pod.at("spec", "volumes").items() if each.at("name").text == mount.at("name").text]
    for source in (each for volume in volumes for each in (volume, *volume.at("projected", "sources").items())):
        for field, kind in _VOLUMES.items():
            name = source.at(field, "name").text or source.at(field, "secretName").text
            renamed = {
                PurePosixPath(each.at("path").text): each.at("key").text for each in source.at(field, "items").items()
            }
            if name:
                yield _Mounted(kind, name, path, renamed)


def _is_blank(value: ManifestValue) -> bool:
    """Whether a node takes a variable with this value as absent."""
    return isinstance(value.value, str | None) and not value.text.strip()


def _resembles_variable(key: str) -> bool:
    """Whether the key looks like a misspelling of `VARIABLE`. The prefix that all settings share is not scored."""
    section, rest = key[: len("SlimFaas")].casefold(), key[len("SlimFaas") :].lstrip("_.:-")
    return section == "slimfaas" and nearest(rest, ["JobsConfiguration"]) is not None


def _further_strings(cron_job: ManifestValue) -> Iterator[ManifestValue]:
    """The arguments, names, labels and other strings of a CronJob, apart from its own annotations."""
    job = cron_job.at("spec", "jobTemplate")
    pod = job.at("spec", "template", "spec")
    for container in (*pod.at("initContainers").items(), *pod.at("containers").items()):
        yield from (container.at("name"), *container.at("command").items(), *container.at("args").items())
        for variable in container.at("env").items():
            yield from (variable.at("name"), variable.at("value"))
    mappings = [cron_job.at("metadata", "labels"), pod.at("nodeSelector")]
    for template in (job, job.at("spec", "template")):
        mappings += template.at("metadata", "labels"), template.at("metadata", "annotations")
    for mapping in mappings:
        yield from mapping.members().values()


def _quoting_advice(value: ManifestValue) -> str:
    written = value.written
    advice = f'write "{visible(written)}" in quotes' if isinstance(written, str) else "put it in quotes, or after '|'"
    return f"Kubernetes expects a string here; {advice}"


def _as_strings(values: Mapping[str, ManifestValue]) -> dict[str, str]:
    """The scalars as they were written, so that missing quotes hide no other problem."""
    return {key: each.written if isinstance(each.written, str) else "" for key, each in values.items()}
