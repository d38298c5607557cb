// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The settings of a cluster that Omni's API has no field for. An entry in {@linkcode SETTINGS}
 * gives a setting its type, default and validation, its option of `cluster set`, its form field, its
 * row in `cluster show`, and its entries in the template schema and the reference.
 *
 * They are stored as annotations, because `omnictl` keeps those in templates and in a
 * read-modify-write, but drops the fields that it does not know.
 *
 * @module
 */

import type { Metadata } from "../../lib/cosi/resource.ts";
import type { Setting } from "./setting_declaration.ts";
import {
  BOOLEAN,
  duration,
  isEndpointUrl,
  isSelector,
  listOf,
  msUpToDay,
  oneOf,
} from "./setting_syntax.ts";
import { HEALTH_CHECK_PRESETS } from "./health_check_presets.ts";
import { HOOK_SETTINGS } from "./hook_settings.ts";
import { IMAGE_SETTINGS } from "./machine_image_settings.ts";
import { isWorkloadName } from "./workload_names.ts";

type Annotated = Pick<Metadata, "annotations"> | undefined;

const PRESET_NAMES: readonly string[] = HEALTH_CHECK_PRESETS.map(({ name }) => name);

const URL_SYNTAX = "a URL such as https://192.0.2.10:6443";

const SECRET_DOCUMENT =
  /^(?:(?:DiscoveryIdentity|EtcdCA|Kube(?:Cluster|APIServerCA|AggregatorCA|ServiceAccount))Config|KubeEtcdEncryptionConfig(?:\+aescbc)?(?:\+identity)?)$/;

const WORKLOADS = {
  syntax: [
    "one or more workloads as NAMESPACE/NAME, such as shop/web",
    (text: string) => listOf(text).every(isWorkloadName),
  ],
  read: (text: string | undefined) => listOf(text?.toLowerCase()),
} as const;

/** All settings, by the name of their field in {@linkcode Settings}. */
export const SETTINGS = {
  endpoint: {
    key: "batuta.altlinux.org/endpoint",
    label: "Endpoint",
    group: "Network",
    flag: "--control-plane-endpoint <url>",
    flagHelp:
      'VIP or DNS name at which nodes reach the Kubernetes API; "server" for its load balancer',
    description: "the URL of its Kubernetes API, in place of the server's load balancer.",
    syntax: [URL_SYNTAX, isEndpointUrl],
  },
  formerEndpoints: {
    key: "batuta.altlinux.org/former-endpoints",
    label: "Former endpoints",
    group: "Network",
    description: "comma-separated earlier endpoints, whose hosts stay in the certificates.",
    syntax: [`${URL_SYNTAX}, or several`, (text) => listOf(text).every(isEndpointUrl)],
    read: listOf,
  },
  issuer: {
    key: "batuta.altlinux.org/service-account-issuer",
    label: "Token issuer",
    group: "Network",
    description: "the issuer and audience of service account tokens, if not the endpoint.",
    syntax: [URL_SYNTAX, isEndpointUrl],
  },
  bootWithoutServer: {
    key: "batuta.altlinux.org/boot-without-server",
    label: "Boot without server",
    group: "Network",
    flag: "--boot-without-server <boolean>",
    mayBeOmitted: () => true,
    description: "`true` limits the wait for a time server at boot, and gives workers the " +
      "addresses of their control planes. A new cluster follows the server's " +
      "`risks.bootWithoutServer`. Removing the annotation keeps the present value.",
    ...BOOLEAN,
    read: (text) => text === undefined ? undefined : text === "true",
  },
  talosClusterName: {
    key: "batuta.altlinux.org/talos-cluster-name",
    label: "Talos cluster name",
    group: "Adoption",
    description: "its name in the machine configurations, if that is not its ID.",
  },
  contract: {
    key: "batuta.altlinux.org/config-contract",
    label: "Version contract",
    group: "Upgrades",
    flag: "--contract <version>",
    flagHelp: "Talos version whose defaults the cluster has, such as v1.13",
    mayBeOmitted: () => true,
    description: "the Talos version whose defaults its machine configurations have. " +
      "Removing the annotation keeps the present one.",
    syntax: [
      "a version such as v1.13, from v1.5 on",
      (text) => /^v1\.(?:[5-9]|[1-9]\d)$/.test(text),
    ],
  },
  secretDocuments: {
    key: "batuta.altlinux.org/secret-documents",
    label: "Secret documents",
    group: "Adoption",
    description: "the Talos documents that hold its identity and secrets, or `none`. " +
      "The rest is in v1alpha1. An adoption sets it.",
    isPerMachine: true,
    syntax: [
      '"none", or kinds such as DiscoveryIdentityConfig and KubeAPIServerCAConfig',
      (text) =>
        text === "none" ||
        listOf(text).length > 0 && listOf(text).every((kind) => SECRET_DOCUMENT.test(kind)),
    ],
    read: (text) => text === undefined ? undefined : text === "none" ? [] : listOf(text),
  },
  podAdmin: {
    key: "batuta.altlinux.org/pod-admin",
    label: "Pod admin role",
    group: "Adoption",
    mayBeOmitted: (text) => text === "remove",
    description: "`keep` gives the role `os:admin` to pods with Talos API access; only an " +
      "adoption can set that. `remove` does so until the adoption is finished.",
    syntax: ['"keep" or "remove"', (text) => text === "keep" || text === "remove"],
  },
  deletionProtection: {
    key: "batuta.altlinux.org/deletion-protection",
    label: "Deletion protection",
    group: "Safety",
    flag: "--deletion-protection <switch>",
    flagHelp: '"on" refuses to delete the cluster; or "off"',
    description: "`true` refuses its deletion, and that of its whole control plane; `false` " +
      "allows it. The default is the server's `risks.deletionProtection`.",
    ...BOOLEAN,
    read: (text) => text === undefined ? undefined : text !== "false",
  },
  defaultBackups: {
    key: "batuta.altlinux.org/default-backups",
    label: "Default backups",
    group: "Safety",
    flag: "--default-backups <boolean>",
    description: "`false` exempts the cluster from the server's `etcdBackup.defaultInterval`.",
    ...BOOLEAN,
    read: (text) => text !== "false",
  },
  defragment: {
    key: "batuta.altlinux.org/defragment",
    label: "Defragment etcd",
    group: "Safety",
    flag: "--defragment <mode>",
    description: "`auto` defragments etcd when that frees enough, and recovers from a full " +
      "database; `off` does not. The default follows `risks.automaticDefragmentation`.",
    ...oneOf("auto", "off"),
  },
  releaseChannel: {
    key: "batuta.altlinux.org/release-channel",
    label: "Channel",
    group: "Upgrades",
    flag: "--channel <name>",
    flagHelp: '"patch" follows the newest patch releases; "none" stops',
    choices: ["patch"],
    description: "`patch` upgrades it to the newest patch releases automatically.",
    syntax: ['"patch"; remove the annotation to follow no channel', (text) => text === "patch"],
  },
  releaseDelayMs: {
    key: "batuta.altlinux.org/release-delay",
    label: "Channel delay",
    group: "Upgrades",
    flag: "--channel-delay <duration>",
    flagHelp: "wait this long after a release (default: 7d)",
    description: "how long its release channel waits after a release; `7d` by default.",
    ...duration("7d", "a duration of at most a year, such as 36h or 7d", 366),
  },
  patchReleases: {
    key: "batuta.altlinux.org/patch-releases",
    label: "Patch releases",
    group: "Upgrades",
    flag: "--patch-releases <owner>",
    isOptional: true,
    choices: ["channel"],
    description: "`channel` lets the release channel upgrade a cluster that a git source manages.",
    syntax: ['"channel"; remove the annotation to pin the versions', (text) => text === "channel"],
  },
  upgradeAttempt: {
    key: "batuta.altlinux.org/upgrade-attempt",
    label: "Upgrade attempt",
    group: "Upgrades",
    mayBeOmitted: () => true,
    description: "set a new value to retry failed upgrades.",
  },
  autoRevertMs: {
    key: "batuta.altlinux.org/auto-revert",
    label: "Auto-revert",
    group: "Safety",
    flag: "--auto-revert <duration>",
    isOptional: true,
    description:
      "reverts a config patch after it has broken a machine for this long, such as `1m`.",
    syntax: [
      "a duration of at most a day, such as 1m; remove the annotation to turn it off",
      (text) => msUpToDay(text) !== undefined,
    ],
    read: msUpToDay,
  },
  probeImage: {
    key: "batuta.altlinux.org/probe-image",
    label: "Probe image",
    group: "Safety",
    flag: "--probe-image <image>",
    isOptional: true,
    description:
      "an image with Perl for the pods that test the pod network; the kubelet's by default.",
    syntax: [
      "an image such as registry.example.org/debian:13-slim",
      (text) => /^(?:[a-zA-Z\d][\w.:/@-]{0,399})?$/.test(text.trim()) && !text.includes("//"),
    ],
    read: (text) => text?.trim() || undefined,
  },
  maxUnavailable: {
    key: "batuta.altlinux.org/max-unavailable",
    label: "Max unavailable",
    group: "Disruptions",
    flag: "--max-unavailable <number>",
    description: "the disruption budget: how many machines may be down at once, or `unlimited`.",
    syntax: [
      'a number from 1 to 9999, or "unlimited"',
      (text) => /^(?:[1-9]\d{0,3}|unlimited)$/.test(text),
    ],
    read: (text) =>
      text === undefined ? undefined : text === "unlimited" ? Infinity : Number(text) || 1,
  },
  failureDomain: {
    key: "batuta.altlinux.org/failure-domain",
    label: "Failure domain",
    group: "Disruptions",
    flag: "--failure-domain <label>",
    examples: ["topology.kubernetes.io/zone"],
    description:
      "a node or machine label. Machine sets spread over its values, and machines are down at once only if they share one.",
    syntax: [
      "a label key such as topology.kubernetes.io/zone",
      (text) => /^(?:[a-z\d.-]{1,253}\/)?[\w.-]{1,63}$/.test(text),
    ],
  },
  healthChecks: {
    key: "batuta.altlinux.org/health-checks",
    label: "Health checks",
    group: "Disruptions",
    flag: "--health-checks <checks>",
    isMultiline: true,
    fallback: "none",
    isOptional: true,
    description:
      "checks that judge every change, and must pass before a machine is taken down: `rook-ceph`, " +
      "`longhorn`, `cloudnative-pg`, or a YAML list of CEL conditions, HTTP requests and " +
      "Prometheus queries.",
  },
  skippedPresets: {
    key: "batuta.altlinux.org/skip-presets",
    label: "Skipped presets",
    group: "Disruptions",
    flag: "--skip-presets <names>",
    examples: ["longhorn"],
    description: "comma-separated health check presets that the server neither adds nor suggests.",
    syntax: [
      `one or more of ${PRESET_NAMES.join(", ")}`,
      (text) => listOf(text.toLowerCase()).every((name) => PRESET_NAMES.includes(name)),
    ],
    read: (text) => listOf(text?.toLowerCase()),
  },
  drain: {
    key: "batuta.altlinux.org/drain",
    label: "Drain",
    group: "Disruptions",
    flag: "--drain <mode>",
    description: "`strict`, `basic` or `none`. The default is `strict`.",
    isPerMachine: true,
    ...oneOf("strict", "basic", "none"),
  },
  canaryDrain: {
    key: "batuta.altlinux.org/canary-drain",
    label: "Canary drain",
    group: "Disruptions",
    flag: "--canary-drain <boolean>",
    description: "`true` moves stateless replicas off the canary of a configuration change; " +
      "`false` does not. The default is the server's `risks.canaryDrains`.",
    ...BOOLEAN,
    read: (text) => text === undefined ? undefined : text !== "false",
  },
  keepReplicas: {
    key: "batuta.altlinux.org/keep-replicas",
    label: "Keep replicas",
    group: "Disruptions",
    flag: "--keep-replicas <boolean>",
    description: "`true` makes every operation keep a ready replica of each workload; `false` " +
      "does not. The default is the server's `risks.keepReplicas`.",
    ...BOOLEAN,
    read: (text) => text === undefined ? undefined : text !== "false",
  },
  exemptWorkloads: {
    key: "batuta.altlinux.org/exempt-workloads",
    label: "Exempt workloads",
    group: "Disruptions",
    flag: "--exempt-workloads <names>",
    examples: ["shop/web"],
    description:
      "comma-separated workloads, as `NAMESPACE/NAME`, whose replicas no drain waits for.",
    ...WORKLOADS,
  },
  standbyWorkloads: {
    key: "batuta.altlinux.org/standby-workloads",
    label: "Standby workloads",
    group: "Disruptions",
    flag: "--standby-workloads <names>",
    examples: ["shop/scheduler"],
    description: "comma-separated workloads, as `NAMESPACE/NAME`, of which only the leader is " +
      "ready. A drain takes their other running replicas for standbys.",
    ...WORKLOADS,
  },
  drainPodSelector: {
    key: "batuta.altlinux.org/drain-pod-selector",
    label: "Pod selector",
    group: "Disruptions",
    flag: "--drain-pod-selector <selector>",
    description: "a label selector. A drain evicts only the pods that match it.",
    isPerMachine: true,
    syntax: ["a label selector such as app!=rook-ceph-osd", isSelector],
  },
  drainTimeoutMs: {
    key: "batuta.altlinux.org/drain-timeout",
    label: "Drain timeout",
    group: "Disruptions",
    flag: "--drain-timeout <duration>",
    description: "how long a drain may take.",
    isPerMachine: true,
    ...duration("5m", "a duration such as 10m"),
  },
  progressDeadlineMs: {
    key: "batuta.altlinux.org/progress-deadline",
    label: "Progress deadline",
    group: "Disruptions",
    flag: "--progress-deadline <duration>",
    description: "an operation in which no machine advances for this long requires action.",
    ...duration("30m", "a duration from a minute to a week, such as 2h", 7, 60_000),
  },
  rebootMode: {
    key: "batuta.altlinux.org/reboot-mode",
    label: "Reboot mode",
    group: "Disruptions",
    flag: "--reboot-mode <mode>",
    fallback: "default",
    description: "`powercycle` reboots through the firmware instead of kexec; or `default`.",
    isPerMachine: true,
    ...oneOf("default", "powercycle"),
  },
  rebootAnyway: {
    key: "batuta.altlinux.org/reboot-anyway",
    label: "Reboot anyway",
    group: "Disruptions",
    flag: "--reboot-anyway <when>",
    isOptional: true,
    mayBeOmitted: (text) => text !== "always",
    description: "`always`, or a Talos version. The machine reboots when its drain times out.",
    isPerMachine: true,
    syntax: [
      '"always" or a version without a leading v',
      (text) => /^(?:always|\d+\.\d+\S*)$/.test(text),
    ],
  },
  ...HOOK_SETTINGS,
  ...IMAGE_SETTINGS,
} as const satisfies Record<string, Setting>;

type ValueOf<S> = S extends { read(text?: string): infer T } ? T : string | undefined;

/** The values of all settings. */
export type Settings = { readonly [N in keyof typeof SETTINGS]: ValueOf<(typeof SETTINGS)[N]> };

const ENTRIES = Object.entries<Setting>(SETTINGS);
const BY_KEY = new Map<string, [string, Setting]>(ENTRIES.map((entry) => [entry[1].key, entry]));
/** Most settings are absent, and controllers read all of them in each reconcile. */
const DEFAULTS = Object.fromEntries(ENTRIES.map(([name, { read }]) => [name, read?.(undefined)]));

/** The settings of a cluster, or of one of its machines. The narrowest scope wins. */
export function settingsOf(cluster?: Annotated, set?: Annotated, node?: Annotated): Settings {
  const settings = { ...DEFAULTS };
  for (const [at, scope] of [cluster, set, node].entries()) {
    for (const key in scope?.annotations) {
      const [name, setting] = BY_KEY.get(key) ?? [];
      const text = scope.annotations[key];
      if (name === undefined || text === undefined || at > 0 && !setting?.isPerMachine) continue;
      settings[name] = setting?.read === undefined ? text : setting.read(text);
    }
  }
  return settings as Settings;
}
