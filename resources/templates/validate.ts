// SPDX-License-Identifier: AGPL-3.0-or-later

/** Checks the rules of a template that need neither its files nor a server. @module */

import { parseMachineId } from "../../lib/base/ids.ts";
import { isDnsLabel } from "../../lib/lang/dns_label.ts";
import { isOlderRelease, parseRelease, talosMinor } from "../../lib/lang/version.ts";
import { VARIABLE_NAME } from "../../lib/lang/yaml/variables.ts";
import type { FaultList } from "./faults.ts";
import { CONTROL_PLANE_NAME, DEFAULT_WORKERS_NAME, RESERVED_PREFIX } from "./ids.ts";
import {
  type ClusterDocument,
  type Described,
  type HelmChart,
  isSet,
  type MachineDocument,
  nameOfItem,
  type SetDocument,
} from "./model.ts";
import type { ParsedTemplate } from "./parse.ts";
import { SETTINGS } from "../cluster/settings.ts";

const VERSION = /^v?\d+(?:\.\d+(?:\.\d+(?:-[\dA-Za-z.-]+)?(?:\+[\dA-Za-z.-]+)?)?)?$/;

function quoted(value: string): string {
  return JSON.stringify(value.slice(0, 80));
}

function checkDescribed(part: Described, faults: FaultList): void {
  for (const pairs of [part.labels ?? {}, part.annotations ?? {}]) {
    for (const key of Object.keys(pairs).filter((key) => key.startsWith(RESERVED_PREFIX))) {
      faults.refuse(pairs, key, `${quoted(key)} has the reserved prefix ${RESERVED_PREFIX}`);
    }
  }
}

/** Requires exactly one of the fields that provide an item's content. */
function checkSources<T extends object>(
  item: T,
  noun: string,
  keys: readonly (keyof T & string)[],
  faults: FaultList,
): void {
  const given = keys.filter((key) =>
    (key === "file" ? item[key] || undefined : item[key]) !== undefined ||
    faults.hasFaults(item, key)
  );
  if (given.length === 0) faults.refuse(item, keys[0], `${noun} needs ${keys.join(" or ")}`);
  if (given.length > 1) {
    faults.refuse(item, given[1], `${noun} must not have both ${given[0]} and ${given[1]}`);
  }
}

function checkChart(helm: HelmChart, name: string, faults: FaultList): void {
  checkSources(helm, "helm", ["repository", "archive"], faults);
  const check = (
    key: keyof HelmChart,
    value: string,
    form: Pick<RegExp, "test">,
    expected: string,
  ): void => {
    if (!form.test(value)) faults.refuse(helm, key, `helm.${key} must be ${expected}`);
  };
  if (helm.repository !== undefined) {
    const url = /^(?:https?|oci):\/\/[^\s@]+$/;
    check("repository", helm.repository, url, "an https:// or oci:// URL without credentials");
    check("chart", helm.chart ?? "", /^\w[\w.-]*$/, "the name of a chart in the repository");
    check("version", helm.version ?? "", VERSION, "the exact version of the chart");
  } else {
    for (const key of (["chart", "version"] as const).filter((key) => key in helm)) {
      faults.refuse(helm, key, `helm.${key} needs helm.repository`);
    }
  }
  if (helm.digest !== undefined) {
    check("digest", helm.digest, /^sha256:[0-9a-f]{64}$/i, "sha256: and 64 hexadecimal digits");
  }
  const label = "lower-case letters, digits and dashes";
  check(
    "release",
    helm.release ?? name,
    { test: isDnsLabel },
    `${label}; it defaults to the manifest's name`,
  );
  check("namespace", helm.namespace ?? "default", { test: isDnsLabel }, label);
}

function checkKubernetes({ kubernetes = {} }: ClusterDocument, faults: FaultList): void {
  const taken = new Set<string>();
  const checkName = (item: object, noun: string, name: string, fields: string): void => {
    if (name === "") faults.refuse(item, "name", `a ${noun} needs ${fields}`);
    else if (taken.has(`${noun}/${name}`)) {
      faults.refuse(item, "name", `another ${noun} is also named ${quoted(name)}`);
    }
    taken.add(`${noun}/${name}`);
  };
  for (const item of kubernetes.manifests ?? []) {
    checkDescribed(item, faults);
    checkName(item, "manifest", nameOfItem(item), "a name");
    checkSources(item, "a manifest", ["file", "inline", "helm"], faults);
    if (item.mode === undefined) {
      faults.refuse(item, "mode", "a manifest needs a mode: full or one-time");
    }
    if (item.helm !== undefined) checkChart(item.helm, nameOfItem(item), faults);
  }
  for (const item of kubernetes.healthchecks ?? []) {
    checkDescribed(item, faults);
    checkName(item, "health check", item.idOverride || item.name || "", "a name or an idOverride");
    checkSources(item, "a health check", ["file", "job"], faults);
  }
}

function checkCluster(cluster: ClusterDocument, faults: FaultList): void {
  const { name = "", talos, features } = cluster;
  if (name === "") faults.refuse(cluster, "name", "the cluster needs a name");
  else if (!/^[\p{L}\p{Nd}_-]+$/u.test(name)) {
    const rule = 'must contain only letters, digits, "-" and "_"';
    faults.refuse(cluster, "name", `name ${rule}: got ${quoted(name)}`);
  }
  for (const [key, example] of [["talos", "v1.13.9"], ["kubernetes", "v1.34.1"]] as const) {
    const part = cluster[key];
    const version = part?.version ?? "";
    if (VERSION.test(version) && (key !== "talos" || version.startsWith("v"))) continue;
    const message = `${key}.version must be a version such as ${example}: got ${quoted(version)}`;
    if (part === undefined) faults.refuse(cluster, key, `the cluster needs ${key}.version`);
    else faults.refuse(part, "version", message);
  }
  const release = parseRelease(talos?.version ?? "");
  if (features?.diskEncryption && release && isOlderRelease(release, { major: 1, minor: 5 })) {
    faults.refuse(features, "diskEncryption", "diskEncryption needs Talos 1.5 or newer");
  }
  checkContract(cluster, faults);
  checkKubernetes(cluster, faults);
}

function checkContract({ talos, annotations }: ClusterDocument, faults: FaultList): void {
  if (!talos?.configContract) return;
  const { configContract: contract, version = "" } = talos;
  const { key, syntax: [expected, isValid] } = SETTINGS.contract;
  const refuse = (rule: string) =>
    faults.refuse(talos, "configContract", `talos.configContract ${rule}: got ${quoted(contract)}`);
  if (!isValid(contract)) refuse(`must be ${expected}`);
  else if (VERSION.test(version) && talosMinor(contract) > talosMinor(version)) {
    refuse("must not be newer than talos.version");
  } else if ((annotations?.[key] ?? contract) !== contract) {
    refuse(`must not differ from the annotation ${key}; remove the annotation`);
  }
}

function checkSet(set: SetDocument, faults: FaultList): void {
  const { kind, machineClass, bootstrapSpec, machines = [] } = set;
  const forbidden = kind === "Workers"
    ? ["bootstrapSpec"] as const
    : ["name", "updateStrategy", "deleteStrategy"] as const;
  for (const key of forbidden) {
    if (set[key]) faults.refuse(set, key, `${key} is not allowed in ${kind}`);
  }
  if (set.name === CONTROL_PLANE_NAME) {
    faults.refuse(set, "name", `the name "${set.name}" is reserved for the control plane`);
  }
  if (bootstrapSpec !== undefined && !(bootstrapSpec.clusterUUID && bootstrapSpec.snapshot)) {
    faults.refuse(set, "bootstrapSpec", "bootstrapSpec needs both clusterUUID and snapshot");
  }
  if (machineClass === undefined) return;
  if (!machineClass.name) faults.refuse(machineClass, "name", "machineClass needs a name");
  if (machines.length > 0) {
    faults.refuse(set, "machineClass", `${kind} must not have both machines and machineClass`);
  }
}

function notUuid(id: string): string {
  return `${quoted(id)} is not a machine UUID; "batuta ctl machine list" shows the UUIDs`;
}

/** Checks the names and machines of all sets, and returns the set of each machine. */
function checkMembers(sets: readonly SetDocument[], faults: FaultList): Map<string, SetDocument> {
  const names = new Set<string>();
  const members = new Map<string, SetDocument>();
  for (const set of sets) {
    const { kind, machines = [] } = set;
    const name = set.name || DEFAULT_WORKERS_NAME;
    if (kind === "Workers" && names.has(name)) {
      faults.refuse(set, "name", `another worker set is also named ${quoted(name)}`);
    }
    if (kind === "Workers") names.add(name);
    for (const [index, id] of machines.entries()) {
      const other = members.get(id);
      if (parseMachineId(id) === undefined) faults.refuse(machines, index, notUuid(id));
      else if (other !== undefined) {
        const where = `${other.kind} at line ${faults.locate(other).line}`;
        faults.refuse(machines, index, `machine ${id} is already listed in the ${where}`);
      }
      members.set(id, other ?? set);
    }
  }
  return members;
}

function checkMachine(
  machine: MachineDocument,
  set: SetDocument | undefined,
  faults: FaultList,
): void {
  const { name = "", install, variables = {} } = machine;
  if (name === "") faults.refuse(machine, "name", "a Machine needs its UUID as its name");
  else if (parseMachineId(name) === undefined) faults.refuse(machine, "name", notUuid(name));
  else if (set === undefined) {
    const message = `machine ${name} is not listed in the machines of ControlPlane or Workers`;
    faults.refuse(machine, "name", message);
  }
  if (machine.locked && set?.kind === "ControlPlane") {
    faults.refuse(machine, "locked", `machine ${name} is a control plane, which cannot be locked`);
  }
  if (install?.disk && install.diskSelector) {
    faults.refuse(install, "diskSelector", "install must not have both disk and diskSelector");
  }
  for (const key of Object.keys(variables).filter((key) => !VARIABLE_NAME.test(key))) {
    const rule = 'must contain only letters, digits, "-" and "_"';
    faults.refuse(variables, key, `the variable name ${quoted(key)} ${rule}`);
  }
}

/** Adds a fault for each rule that the template breaks. */
export function validateTemplate({ documents, faults }: ParsedTemplate): void {
  for (const kind of ["Cluster", "ControlPlane"]) {
    const [first, ...others] = documents.filter((document) => document.kind === kind);
    if (first === undefined) faults.add(faults.at(0), `the template needs a ${kind} document`);
    for (const other of others) {
      faults.refuse(other, "kind", `a template must have only one ${kind} document`);
    }
  }
  const sets = documents.filter(isSet);
  const members = checkMembers(sets, faults);
  const hasClass = sets.some(({ machineClass }) => machineClass !== undefined);
  for (const document of documents) {
    checkDescribed(document, faults);
    for (const patch of document.patches ?? []) {
      checkDescribed(patch, faults);
      checkSources(patch, "a patch", ["file", "inline"], faults);
      if (patch.inline !== undefined && !nameOfItem(patch) && !patch.idOverride) {
        faults.refuse(patch, "name", "an inline patch needs a name or an idOverride");
      }
    }
    if (document.kind === "Cluster") checkCluster(document, faults);
    else if (document.kind !== "Machine") checkSet(document, faults);
    else checkMachine(document, members.get(document.name ?? ""), faults);
    const coversClass = isSet(document)
      ? document.machineClass !== undefined
      : document.kind === "Cluster" && hasClass;
    if (coversClass && document.kernelArgs !== undefined) {
      const message = "kernelArgs cannot apply to the machines of a machineClass; " +
        "set kernelArgs only on sets that list their machines, or on a Machine";
      faults.refuse(document, "kernelArgs", message);
    }
  }
}
