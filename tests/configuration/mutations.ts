// SPDX-License-Identifier: AGPL-3.0-or-later

/** Changes a valid configuration at random, with values at the edges of Talos's rules. @module */

import { StepBudget } from "../../lib/lang/yaml/node.ts";
import { parseYaml } from "../../lib/lang/yaml/parse.ts";
import { decodeAny } from "../../talos/config/schema/decode.ts";
import { type ConfigType, documentType, MAIN_KIND } from "../../talos/config/schema/schema.ts";

type Random = () => number;

function words(text: string): string[] {
  return ["", ...text.split(" ")];
}

const NUMBERS = [0, 1, 2, 3, 4, 16, 17, 24, 100, 101, 256, 1024, 1279, 4095, 65_535, 65_536, -1];
const SIZES = words("0 1 1KiB 1MiB 129MiB 1GB 3GB -1GB");
const ADDRESSES = words("10.0.0.1 0.0.0.0 :: fd00::1");
const PREFIXES = words(
  "10.0.0.0/8 10.1.0.0/16 10.0.0.1/24 0.0.0.0/0 fd00::/64 fd00::/112 10.0.0.0/30",
);
const URLS = words(
  "https://a https://a/ https://a/b http://a:0 tcp://a:1 udp://a udp://:1 grpc://a a a:1 /a https://",
);

const TEXTS = [
  ...words(
    "a b data pool A a_b a.b a/b a/ a/../b a//b . .. .a -a a:b a=b a%d %d 0 1 2-3 3-2 0,1000 32766 " +
      "/ /a /a/ /a/b /a/../b /a#b /a%zz /dev/a /dev/null /dev/ptp0 /dev/ptp/a eth0 1m 0m 10m 1GB " +
      "ro rw rbind rshared ALL CAP_A NET_RAW host none custom flannel localhost unconfined always never " +
      "succeeded addresses Webhook RBAC os:admin os:content-library:reader ipvs info shared hosts iscsi " +
      "iscsi/a nvme/hostid ssl/a customization STATE EPHEMERAL IMAGECACHE LOG worker join init v1 " +
      "NoSchedule a:NoExecute static Static pods system-reserved kube-reserved /taloscontainers " +
      "bochs virtio pc-q35-9 compat-a 802.3ad active-backup KubeConfigFile !10.0.0.0/8 [",
  ),
  "a b",
  "a".repeat(35),
  "a".repeat(64),
  ...ADDRESSES,
  ...PREFIXES,
  ...URLS,
];

const KEYS = words(
  "a a/b a/b/c /a ..a A_b 1a cpu memory port msg oidc-a authorization-mode config-dir reserved_cpus " +
    "authentication-token-webhook-a system-reserved cpu-manager-policy cpuManagerPolicy cgroupDriver " +
    "kubeReservedCgroup connectionInfo talos.dev/owned-labels devices.system.cpu.cpu0.cpufreq.a " +
    "process hostname mounts Root",
);

const SCALARS: Readonly<Record<string, readonly unknown[]>> = {
  addr: ADDRESSES,
  addrPort: words("10.0.0.1:1 10.0.0.1"),
  any: [...TEXTS.slice(0, 12), 1, -1, 1.5, true, null, [], ["a"]],
  base64: ["", "YQ=="],
  bool: [true, false],
  byteSize: SIZES,
  cel: [
    "true",
    "1.0",
    "system_disk",
    "disk.size > 1u * GB",
    "disk.firmware_version == ''",
    "disk.device_mapper_kind == ''",
    "glob('*', disk.model)",
    "glob('*', path) ? 1.0 : 0.0",
    "volume_id == ''",
    "boot_disk.orValue(false)",
    "mac(link.hardware_addr) == ''",
    "cpu.cpu_capacity > 1u",
  ],
  diskMatcher: [">= 1GB"],
  diskSize: ["0", "1GB"],
  duration: ["0s", "1s", "1500ms", "3s", "9s", "10s", "4m", "5m", "20h", "-1s"],
  mac: ["00:01", "02:00:00:00:00:01", "01:00:00:00:00:01", "00:00:00:00:00:00"],
  octalLiteral: [0],
  portRange: [80, 95, "9-1", "1-100"],
  prefix: PREFIXES,
  routingTable: ["main", "unspec", "100"],
  size: [...SIZES, "0%", "50%", "51%", "1.5%", "-10%"],
  url: URLS,
};

function choose<T>(random: Random, items: readonly T[]): T {
  return items[Math.floor(random() * items.length)] as T;
}

function makeValue(random: Random, type: ConfigType): unknown {
  if (type.form === "enum") return choose(random, type.names.filter(Boolean));
  if (type.form === "scalar") {
    const isNumber = /^(?:u?int|float|octal$)/.test(type.scalar);
    return structuredClone(
      choose<unknown>(random, SCALARS[type.scalar] ?? (isNumber ? NUMBERS : TEXTS)),
    );
  }
  const value = type.form === "list" ? [] : new Map();
  while (random() < 0.6) addItem(random, value, type);
  return value;
}

function addItem(random: Random, value: unknown, type: ConfigType): void {
  if (type.form === "list" && Array.isArray(value)) {
    const draw = random();
    const copy = draw < 0.05 ? null : structuredClone(value[0]);
    value.push(draw < 0.4 && copy !== undefined ? copy : makeValue(random, type.item));
  } else if (type.form === "map" && value instanceof Map) {
    value.set(choose(random, KEYS), makeValue(random, type.value));
  } else if (type.form === "struct" && value instanceof Map) {
    const field = choose(random, [...type.struct.fields.values()]);
    if (field === undefined || HEADER.includes(field.name)) return;
    value.set(field.name, makeValue(random, field.type));
  }
}

const HEADER = ["apiVersion", "kind", "version"];

/** Lists every single change that can be made to a value. */
function listChanges(random: Random, value: unknown, type: ConfigType): (() => void)[] {
  if (!(value instanceof Map) && !Array.isArray(value)) return [];
  const changes = [0, 1].map(() => () => addItem(random, value, type));
  for (const [key, item] of value.entries()) {
    const itemType = type.form === "struct"
      ? type.struct.fields.get(key)?.type
      : type.form === "list"
      ? type.item
      : type.form === "map"
      ? type.value
      : type;
    if (itemType === undefined || key === "apiVersion" || key === "kind") continue;
    const replace = (): void => {
      const made = makeValue(random, itemType);
      if (value instanceof Map) value.set(key, made);
      else value[key] = made;
    };
    const remove = (): void =>
      void (value instanceof Map ? value.delete(key) : value.splice(key, 1));
    changes.push(remove, replace, ...typeof item === "object" ? [] : [replace, replace]);
    changes.push(...listChanges(random, item, itemType));
  }
  return changes;
}

function readDocuments(config: string): Map<string, unknown>[] {
  const text = parseYaml(config);
  return text.roots.map(({ node }) =>
    decodeAny(node, new StepBudget(text)) as Map<string, unknown>
  );
}

/**
 * A configuration with one or two changes, or with a document of another one.
 *
 * @param config Has its `v1alpha1` document first, which changes only if it is the only one.
 */
export function mutate(random: Random, config: string, other: string): string {
  const documents = readDocuments(config);
  const draw = random();
  const changing = documents.length === 1 ? documents : documents.slice(1);
  if (draw < 0.1) documents.splice(0, 1, ...readDocuments(other));
  else if (draw < 0.13) {
    documents.splice(Math.floor(random() * documents.length), changing.length > 1 ? 1 : 0);
  }
  for (let left = draw < 0.13 ? 0 : draw < 0.75 ? 1 : 2; left > 0; left--) {
    const document = choose(random, changing);
    const struct = documentType(String(document.get("kind") ?? MAIN_KIND));
    if (struct === undefined) throw new Error(`Cannot find the type of ${document.get("kind")}`);
    choose(random, listChanges(random, document, { form: "struct", struct, isPointer: false }))();
  }
  const replacer = (_: string, value: unknown): unknown =>
    value instanceof Map ? Object.fromEntries(value) : value;
  return documents.map((document) => `${JSON.stringify(document, replacer)}\n`).join("---\n");
}
