// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { migrateConfig } from "../convert/migration.ts";
import { newBundle, renderConfig } from "../convert/testing.ts";
import { redactConfig } from "../redact.ts";
import { MOVES } from "../convert/moves.ts";
import { type ConfigType, documentTypes, MAIN_KIND, type StructType } from "../schema/schema.ts";
import {
  changedSettings,
  listEtcdRestarts,
  needsCanaryReboot,
  needsRebootByServer,
} from "./settings.ts";
import { EFFECT_OF_PATH, EFFECTS, pathsOf } from "./table.ts";

function structOf(type: ConfigType): StructType | undefined {
  if (type.form === "list") return structOf(type.item);
  if (type.form === "map") return structOf(type.value);
  return type.form === "struct" ? type.struct : undefined;
}

/** The paths of the schema, down to those that have an effect. */
function walk(struct: StructType, prefix: string): string[] {
  return [...struct.fields.values()].flatMap(({ name, type }) => {
    const inner = structOf(type);
    const path = prefix + name;
    return inner === undefined || EFFECT_OF_PATH.has(path) ? path : walk(inner, `${path}.`);
  });
}

const SCHEMA_PATHS = [...documentTypes()]
  .flatMap(([kind, type]) => walk(type, kind === MAIN_KIND ? "" : `${kind}.`))
  .filter((path) => !/^\w+\.(?:apiVersion|kind)$/.test(path));

/** The v1alpha1 fields that normalization expresses by the presence or the content of a document. */
const SWITCHES =
  /^(?:machine|cluster)\..*(?:(?:kubePrism|APIAccess)\.enabled|stableHostname|allowSchedulingOn|admissionControl|disablePodSecurityPolicy)/;

Deno.test("every field of the schema has exactly one effect, and every effect has a field", () => {
  const classified = EFFECTS.flatMap(([, text]) => pathsOf(text));
  const isMoved = (path: string) =>
    MOVES.some(({ from }) => `${path}.`.startsWith(`${from}.`)) || SWITCHES.test(path);
  deepStrictEqual(SCHEMA_PATHS.filter((path) => classified.includes(path) === isMoved(path)), []);
  deepStrictEqual(classified.filter((path, at) => classified.indexOf(path) !== at), []);
  deepStrictEqual(
    classified.filter((path) => !SCHEMA_PATHS.includes(path.replace(/\/\w+/, ""))),
    [],
  );
});

Deno.test("a deferred effect is tested or announced, unless it cannot do harm", () => {
  const silent = [...EFFECT_OF_PATH].filter(([, effect]) =>
    effect.timing.startsWith("next") &&
    !(effect.timing === "nextUse" && !effect.isInert || effect.reboot || effect.canaryReboot ||
      effect.isUntested)
  );
  const harmless = /^(?:debug$|machine\.install\.|UnattendedInstallConfig\.)/;
  deepStrictEqual(silent.map(([path]) => path).filter((path) => !harmless.test(path)), []);
});

const machine = (fields: string) => `version: v1alpha1\nmachine: {type: worker, ${fields}}\n`;
const etcd = (fields: string) => `${machine("")}cluster: {etcd: {${fields}}}\n`;
const other = (fields: string) => `${machine("")}---\n{apiVersion: v1alpha1, kind: ${fields}}\n`;
const NONE = machine("");

Deno.test("the server reboots for the settings that Talos reads only at boot and does not reboot for", () => {
  const environment = (variables: string) => other(`EnvironmentConfig, variables: {${variables}}`);
  const cases = [
    [NONE, machine("env: {A: b}"), "1.14"],
    [NONE, machine("files: [{path: /var/a}]"), "1.14"],
    [NONE, machine("sysctls: {a: b}"), ""],
    [NONE, machine("env: {}"), ""],
    [etcd("extraArgs: {a: 1}"), etcd(""), "1.13 1.14"],
    [etcd("extraArgs: {a: 1}"), etcd("extraArgs: {a: 2}"), "1.13 1.14"],
    [etcd(""), etcd("image: etcd:v3.6.1"), "1.13 1.14"],
    [etcd(""), etcd("listenSubnets: [10.0.0.0/8]"), "1.13 1.14"],
    [
      etcd("extraArgs: {a: 1}"),
      etcd('extraArgs: {a: ["1"]}, ca: {crt: eA==}, listenSubnets: []'),
      "",
    ],
    [NONE, environment("A: b"), "1.13 1.14"],
    [environment("A: b"), environment("A: c"), "1.13 1.14"],
    [environment("A: b, C: 1"), environment('C: "1", A: b'), ""],
    [NONE, environment(""), ""],
    [NONE, other("SecurityProfileConfig, workloadIsolation: true"), "1.13 1.14"],
    [NONE, other("SecurityProfileConfig, workloadIsolation: false"), ""],
  ] as const;
  for (const [one, two, expected] of cases) {
    for (const changes of [changedSettings(one, two), changedSettings(two, one)]) {
      const versions = ["1.13", "1.14"].filter((each) =>
        needsRebootByServer(changes, `v${each}.0`)
      );
      deepStrictEqual(versions.join(" "), expected, two);
    }
  }
});

Deno.test("Talos 1.15 restarts etcd for its settings and its name, and needs no reboot", () => {
  const restarting = [
    etcd("extraArgs: {a: 1}"),
    etcd("image: etcd:v3.7.1"),
    etcd("listenSubnets: [10.0.0.0/8]"),
    etcd("advertisedSubnets: [10.0.0.0/8]"),
    etcd("ca: {crt: eA==}"),
    machine("network: {hostname: a}"),
    other("EtcdMemberConfig, extraArgs: {a: b}"),
    other("EtcdCAConfig, acceptedCAs: [a]"),
  ];
  for (const config of [...restarting, machine("sysctls: {a: b}")]) {
    const changes = changedSettings(NONE, config);
    const versions = ["1.14", "1.15", "1.16"]
      .filter((each) => listEtcdRestarts(changes, `v${each}.0`).length > 0);
    deepStrictEqual(versions, restarting.includes(config) ? ["1.15", "1.16"] : [], config);
    deepStrictEqual(needsRebootByServer(changes, "v1.15.0"), false, config);
  }
});

Deno.test("a canary reboots only for what a running machine cannot show", () => {
  const volume = (slot: number) =>
    other(`UserVolumeConfig, name: a, encryption: {keys: [{slot: ${slot}, nodeID: {}}]}`);
  const auth = other("RegistryAuthConfig, name: a.example, username: u");
  const cases = [
    [NONE, machine("kernel: {modules: [{name: a}]}"), false],
    [machine("kernel: {modules: [{name: a}]}"), NONE, true],
    [
      machine("kernel: {modules: [{name: a}]}"),
      machine("kernel: {modules: [{name: b}, {name: a}]}"),
      false,
    ],
    [NONE, other("KernelModuleConfig, name: a, parameters: [b=1]"), true],
    [NONE, volume(0), false],
    [volume(0), volume(1), true],
    [NONE, other("VolumeConfig, name: EPHEMERAL, provisioning: {maxSize: 9GB}"), false],
    [NONE, other("VolumeConfig, name: ETCD, provisioning: {maxSize: 9GB}"), true],
    [NONE, other("VolumeConfig, name: STATE, encryption: {keys: [{slot: 0, tpm: {}}]}"), true],
    [NONE, auth, false],
    [NONE, auth, true, "v1.13.9"],
  ] as const;
  for (const [before, after, expected, version = "v1.14.0"] of cases) {
    const changes = changedSettings(before, after);
    deepStrictEqual(changes.some((each) => needsCanaryReboot(each, version)), expected, after);
  }
});

Deno.test("a field or a document that the table does not know is tested", () => {
  const cases = [
    [machine("future: 1"), "machine.future"],
    [machine("kubelet: {future: {a: b}}"), "machine.kubelet.future"],
    [other("KubeletConfig, future: true"), "KubeletConfig.future"],
    [other("FutureConfig, size: 1"), "FutureConfig.size"],
    [other("FutureConfig"), "FutureConfig"],
  ] as const;
  for (const [config, id] of cases) {
    const tested = changedSettings(NONE, config).filter(({ effect }) => !effect.isInert);
    deepStrictEqual(tested.map((change) => change.id), [id]);
  }
});

Deno.test("containerd's customization file reboots no machine of Talos 1.14", () => {
  const file = "{path: /etc/cri/conf.d/20-customization.part, op: create, content: a}";
  const reboots = (files: string) =>
    needsRebootByServer(changedSettings(NONE, machine(`files: [${files}]`)), "v1.14.0");
  deepStrictEqual([reboots(file), reboots(`${file}, {path: /var/a}`)], [false, true]);
});

Deno.test("etcd's CA is the same in its document, also when redacted", async () => {
  const old = renderConfig(await newBundle(), "controlplane", [], "v1.14.9");
  const moved = migrateConfig(old, "1.15.0").config;
  deepStrictEqual(changedSettings(old, moved), []);
  deepStrictEqual(changedSettings(redactConfig(old), redactConfig(moved)), []);
  const other = renderConfig(await newBundle(), "controlplane", [], "v1.15.0");
  const ids = changedSettings(redactConfig(old), redactConfig(other)).map(({ id }) => id);
  deepStrictEqual(ids.filter((id) => /^EtcdCA|etcd\.ca/.test(id)), ["EtcdCAConfig.issuingCA"]);
});
