// SPDX-License-Identifier: AGPL-3.0-or-later

/** Splits a configuration into the settings of the effect table, and compares two. @module */

import { LRUCache } from "lru-cache";
import { codeOf } from "../../../lib/base/errors.ts";
import { talosMinor } from "../../../lib/lang/version.ts";
import { parseDocuments } from "../documents.ts";
import { type NormalDocument, normalize } from "../convert/normalize.ts";
import { REDACTED_VALUE } from "../schema/scalars.ts";
import { pemToBase64 } from "../secrets/pem.ts";
import { pickText } from "../validate/checks.ts";
import { MAIN_KIND } from "../schema/schema.ts";
import {
  CONTROL_PLANE_HOST,
  HOST_ENTRIES,
  isControlPlaneEntry,
  WORKER_ENDPOINT,
} from "../generate/worker_endpoint.ts";
import { type Effect, type Impact, IMPACTS } from "./effect.ts";
import {
  CONTROL_PLANE_ENTRIES_EFFECT,
  EFFECT_OF_PATH,
  NEWER_TALOS_EFFECT,
  UNKNOWN_EFFECT,
  WORKER_ENDPOINT_EFFECT,
} from "./table.ts";
import { isUnknownKind } from "../schema/unknown_document.ts";
import { listUnknownFields } from "../schema/unknown_fields.ts";

/** A field that has a value. */
export interface Setting {
  /** The same in both forms of a configuration. */
  readonly key: string;
  readonly effect: Effect;
  /** Equal for values that mean the same, such as `1`, `"1"` and `["1"]`. */
  readonly value: string;
  /** The key of the setting that names its document, if the document has a name. */
  readonly documentName: string | undefined;
}

/** The settings of a configuration by their ID as written, such as `machine.kubelet.extraArgs`. */
export type Settings = ReadonlyMap<string, Setting>;

/** A setting that differs between two configurations. An absent value is empty. */
export interface SettingChange {
  readonly id: string;
  readonly effect: Effect;
  readonly before: string;
  readonly after: string;
  /** Its document exists in both configurations. */
  readonly isDocumentKept: boolean;
}

/** The sections whose items have a name: list items in a field, and map items as their key. */
const NAMED_ITEMS = ["machine.kernel.modules", "machine.registries.config"];

/** The sections of the v1alpha1 document that contain fields of the table. */
const SECTIONS: ReadonlySet<string> = new Set(
  EFFECT_OF_PATH.keys().flatMap((path) =>
    path.matchAll(/\./g).map(({ index }) => path.slice(0, index))
  ),
);

/** These documents mean the same as their fields, and normalization leaves both forms. */
const ALIASES = [
  [/^SysctlConfig\.params/, "machine.sysctls"],
  [/^SysfsConfig\.params/, "machine.sysfs"],
  [/^KernelModuleConfig(?=\/)/, "machine.kernel.modules"],
  [/^EtcdCAConfig\.issuingCA/, "cluster.etcd.ca"],
] as const;

/** These documents are enabled unless they say otherwise. */
const ON_BY_DEFAULT =
  /^(?:Kube(?:ControllerManager|CoreDNS|Proxy|Scheduler)|TimeSync)Config\.enabled$/;

function keyOf(id: string): string {
  return ALIASES.reduce((key, [pattern, field]) => key.replace(pattern, field), id);
}

/** A change compares the same few texts many times. */
const RECENT = new LRUCache<string, Settings>({ max: 16 });

/** Reads the settings of a configuration. An invalid one has none. */
export function readSettings(config: string): Settings {
  const settings = RECENT.get(config) ?? parseSettings(config);
  RECENT.set(config, settings);
  return settings;
}

function parseSettings(config: string): Settings {
  try {
    const documents = parseDocuments(config);
    const settings = settingsOfDocuments(normalize(documents));
    // An unknown field does not have the effect of its parent, which may be inert.
    for (const { id, value } of listUnknownFields(documents)) {
      const effect = NEWER_TALOS_EFFECT;
      settings.set(id, { key: id, effect, value: canonical(value), documentName: undefined });
    }
    return settings;
  } catch (error) {
    if (codeOf(error) !== "invalidArgument") throw error;
    return new Map();
  }
}

function settingsOfDocuments(documents: readonly NormalDocument[]): Map<string, Setting> {
  const settings = new Map<string, Setting>();
  for (const { kind, name, value, origins = {} } of documents) {
    const { apiVersion: _version, kind: _kind, ...fields } = value;
    const prefix = kind === MAIN_KIND ? "" : name === undefined ? `${kind}.` : `${kind}/${name}.`;
    const documentName = name === undefined ? undefined : keyOf(`${prefix}name`);
    const add = (id: string, effect: Effect, value: string): void => {
      const origin = Object.hasOwn(origins, id.slice(prefix.length)) &&
        origins[id.slice(prefix.length)];
      const setting = { key: keyOf(id), effect, value, documentName };
      settings.set(origin && !settings.has(origin) ? origin : id, setting);
    };
    // A document without fields can still turn a feature on. That of etcd is generated empty.
    const isSwitch = kind !== MAIN_KIND && kind !== "EtcdMemberConfig";
    if (isSwitch && isEmpty(fields)) add(kind, unknownEffect(`${kind}.`), "{}");
    else visit(fields, kind === MAIN_KIND ? "" : `${kind}.`, prefix, add);
  }
  return settings;
}

function visit(
  parent: unknown,
  path: string,
  id: string,
  add: (id: string, effect: Effect, value: string) => void,
): void {
  for (const [field, value] of entriesOf(parent)) {
    const [ownPath, ownId] = [path + field, id + field];
    const effect = EFFECT_OF_PATH.get(ownId) ?? EFFECT_OF_PATH.get(ownPath) ??
      (SECTIONS.has(ownPath) ? undefined : unknownEffect(path));
    if (effect !== undefined && ownPath === HOST_ENTRIES && Array.isArray(value)) {
      const { own, others } = Object.groupBy(
        value,
        (entry) => isControlPlaneEntry(entry) ? "own" : "others",
      );
      if (own) add(`${ownId}/${CONTROL_PLANE_HOST}`, CONTROL_PLANE_ENTRIES_EFFECT, canonical(own));
      if (others) add(ownId, effect, canonical(others));
    } else if (effect !== undefined && ownPath === "EtcdCAConfig.issuingCA") {
      add(ownId, effect, canonical(asStoredAuthority(value)));
    } else if (isWorkerEndpoint(ownPath, value)) {
      add(ownId, WORKER_ENDPOINT_EFFECT, canonical(value));
    } else if (effect?.keys !== undefined) {
      const [pattern, other] = effect.keys;
      for (const [key, item] of entriesOf(value)) {
        add(`${ownId}/${key}`, pattern.test(key) ? other : effect, canonical(item));
      }
    } else if (effect !== undefined) {
      const isDefault = value === false && effect.isOffByDefault ||
        value === true && ON_BY_DEFAULT.test(ownPath);
      if (!isEmpty(value) && !isDefault) add(ownId, effect, canonical(value));
    } else if (NAMED_ITEMS.includes(ownPath)) {
      for (const [key, item] of entriesOf(value)) {
        visit(item, `${ownPath}.`, `${ownId}/${Object(item).name ?? key}.`, add);
      }
    } else visit(value, `${ownPath}.`, `${ownId}.`, add);
  }
}

/** A CA as the v1alpha1 form writes it. */
function asStoredAuthority(authority: unknown): { crt: string; key: string } {
  const stored = (field: string): string => {
    const pem = pickText(authority, field);
    return pem === REDACTED_VALUE ? pem : pemToBase64(pem);
  };
  return { crt: stored("cert"), key: stored("key") };
}

function isWorkerEndpoint(path: string, value: unknown): boolean {
  return path === "KubeClusterConfig.endpoint" && value === WORKER_ENDPOINT ||
    path === "cluster.controlPlane" &&
      canonical(value) === canonical({ endpoint: WORKER_ENDPOINT });
}

function unknownEffect(parentPath: string): Effect {
  const isNewer = isUnknownKind(parentPath.slice(0, -1));
  return isNewer ? NEWER_TALOS_EFFECT : UNKNOWN_EFFECT;
}

/** The settings that differ. One that only moves to its other form does not. */
export function changesBetween(before: Settings, after: Settings): SettingChange[] {
  const byKey = (settings: Settings) =>
    new Map([...settings].map(([id, setting]) => [setting.key, { ...setting, id }]));
  const [old, next] = [byKey(before), byKey(after)];
  return [...new Map([...old, ...next])].flatMap(([key, { id, effect, documentName }]) => {
    const [one = "", other = ""] = [old.get(key)?.value, next.get(key)?.value];
    const isDocumentKept = documentName === undefined ||
      old.has(documentName) && next.has(documentName);
    return one === other ? [] : { id, effect, before: one, after: other, isDocumentKept };
  });
}

/** The settings that differ between two configurations. */
export function changedSettings(before: string, after: string): SettingChange[] {
  return changesBetween(readSettings(before), readSettings(after));
}

/** The changes, with the effects that they have on this version of Talos. */
export function onTalos(changes: readonly SettingChange[], talosVersion: string): SettingChange[] {
  return changes.map((change) => {
    const { restartsKubeletSince14, restartsEtcdSince15 } = change.effect;
    if (restartsEtcdSince15 && talosMinor(talosVersion) >= 15) {
      return { ...change, effect: { timing: "serviceRestart", restartsEtcd: true } };
    }
    return restartsKubeletSince14 && talosMinor(talosVersion) >= 14
      ? { ...change, effect: { timing: "serviceRestart" } }
      : change;
  });
}

/** The changes for which a control plane with this version of Talos restarts its etcd member. */
export function listEtcdRestarts(
  changes: readonly SettingChange[],
  talosVersion: string,
): SettingChange[] {
  return onTalos(changes, talosVersion).filter(({ effect }) => effect.restartsEtcd);
}

/** The largest impact of some changes. A difference that shows in no setting may have any. */
export function impactOf(changes: readonly Pick<SettingChange, "effect">[]): Impact {
  const impacts = new Set(changes.map(({ effect }) => effect.impact ?? "any"));
  return IMPACTS.findLast((impact) => impacts.has(impact)) ?? "any";
}

/** Whether a change could disconnect the machine. */
export function changesNetwork(before: string, after: string): boolean {
  return changedSettings(before, after).some(({ effect }) => effect.isTried);
}

/** Whether this version of Talos leaves every reboot to the caller. */
export function needsExplicitReboot(talosVersion: string): boolean {
  return talosMinor(talosVersion) >= 14;
}

/** Whether the server must reboot every machine for these changes, because Talos does not. */
export function needsRebootByServer(
  changes: readonly SettingChange[],
  talosVersion: string,
): boolean {
  return onTalos(changes, talosVersion).some(({ effect: { reboot } }) =>
    reboot === "always" || reboot === "since14" && needsExplicitReboot(talosVersion)
  );
}

/** Whether only a reboot can test a change for which the machines need not reboot. */
export function needsCanaryReboot(
  { effect: { canaryReboot }, before, isDocumentKept }: SettingChange,
  talosVersion: string,
): boolean {
  return canaryReboot === "always" || canaryReboot === "ifReplaced" && before !== "" ||
    canaryReboot === "ifKept" && isDocumentKept ||
    canaryReboot === "before14" && !needsExplicitReboot(talosVersion);
}

function entriesOf(value: unknown): [string, unknown][] {
  return typeof value === "object" && value !== null ? Object.entries(value) : [];
}

function isEmpty(value: unknown): boolean {
  return typeof value === "object" ? entriesOf(value).length === 0 : (value ?? "") === "";
}

function canonical(value: unknown): string {
  if (typeof value !== "object" || value === null) return JSON.stringify(String(value ?? ""));
  if (Array.isArray(value)) {
    return value.length === 1 ? canonical(value[0]) : `[${value.map(canonical)}]`;
  }
  const fields = entriesOf(value).map(([key, item]) => `${JSON.stringify(key)}:${canonical(item)}`);
  return `{${fields.sort()}}`;
}
