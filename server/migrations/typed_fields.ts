// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Moves the state of controllers from the annotations of releases up to 0.2.0 into spec fields. One
 * write converts a whole resource, so an operation in progress continues at its step.
 *
 * @module
 */

import { create, type Message, type MessageInitShape } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import type { ResourceType, SpecOf } from "../../lib/cosi/resource.ts";
import {
  GateState,
  type MachineRemoval,
  MachineRemovalSchema,
  RemovalStep,
  RotationStep,
  SlotRequest,
  TrialStep,
} from "../../proto/gen/batuta/controller_state_pb.ts";
import { ClusterBootstrapStatus, ClusterTaint } from "../../resources/cluster/cluster_statuses.ts";
import { ClusterConfigVersion, ClusterSecret } from "../../resources/cluster/cluster_identity.ts";
import { ClusterMachine, ClusterMachineStatus } from "../../resources/cluster/cluster_machine.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigPatch,
  ClusterMachineConfigStatus,
} from "../../resources/config/machine_config.ts";
import { KubernetesUpgradeManifestStatus } from "../../resources/kubernetes/manifests.ts";
import { NodeUniqueToken, NodeUniqueTokenStatus } from "../../resources/link/link.ts";
import { SiderolinkAPIConfig } from "../../resources/link/join_config.ts";
import { MachineStatus } from "../../resources/machine/machine.ts";
import { MachineUpgrade } from "../../resources/machine/machine_upgrade.ts";
import { SecretRotation } from "../../resources/rotation/rotation.ts";
import { SchematicConfiguration } from "../../resources/talos/extensions.ts";
import { type Migration, rewrite } from "./migration.ts";

const PREFIX = "batuta.altlinux.org/";

/** For each annotation of a type, without its prefix: the fields that replace it. */
type Conversions<T extends ResourceType> = Record<
  string,
  (text: string, spec: SpecOf<T>) => Exclude<MessageInitShape<T["schema"]>, Message>
>;

function convert<T extends ResourceType>(type: T, conversions: Conversions<T>): Migration["run"] {
  const keys = Object.keys(conversions).map((name) => PREFIX + name);
  return (state) =>
    rewrite(state, type, ({ metadata, spec: stored }) => {
      const annotations = { ...metadata.annotations };
      let spec = stored;
      for (const [name, fieldsOf] of Object.entries(conversions)) {
        const text = annotations[PREFIX + name];
        if (text === undefined) continue;
        delete annotations[PREFIX + name];
        // Without the type name, `create` also makes messages of the nested objects.
        spec = create<T["schema"]>(type.schema, {
          ...spec,
          ...fieldsOf(text, spec),
          $typeName: undefined,
        });
      }
      return spec === stored ? undefined : { spec, annotations };
    }, ({ annotations }) => keys.some((key) => key in annotations));
}

/** Finds an enum's value by its stored name. A guess could repeat a destructive call. */
function valueOf<V>(values: Readonly<Record<string, V | string>>, name = ""): V {
  const value = values[name.toUpperCase().replaceAll("-", "_")];
  if (typeof value !== "number") throw new RangeError(`The step "${name}" is unknown`);
  return value;
}

/** Reads Unix milliseconds or an ISO time. */
function timeOf(text = "") {
  return timestampFromMs(/^[\d.]+$/.test(text) ? Math.floor(Number(text)) : Date.parse(text));
}

function listOf(text: string): string[] {
  return text.split(/[ ,]/).filter(Boolean);
}

function withRemoval(
  { removal }: SpecOf<typeof ClusterMachineConfigStatus>,
  fields: Partial<MachineRemoval>,
) {
  return { removal: { ...removal ?? create(MachineRemovalSchema), ...fields } };
}

function startedRotation(authority: string): Conversions<typeof SecretRotation>[string] {
  return (text, { started }) => {
    const [request = "", time] = text.split(" ");
    return { started: { ...started, [authority]: { request, time: timeOf(time) } } };
  };
}

const SLOT = {
  "wants-slot": (text: string) => ({
    slotRequest: text === "well" ? SlotRequest.HEALTHY : SlotRequest.UNHEALTHY,
  }),
  "returned-slot": (text: string) => ({ returnedSlot: BigInt(text) }),
  "settling": (text: string) => ({ gate: valueOf<GateState>(GateState, text || "pending") }),
};
const ROTATION = {
  "rotation-step": (text: string) => ({ rotationStep: valueOf<RotationStep>(RotationStep, text) }),
};
const COMPONENTS = { "kubernetes-versions": (text: string) => ({ components: JSON.parse(text) }) };

const TYPES = [
  convert(ClusterMachineConfigStatus, {
    ...SLOT,
    "applied-in-boot": (appliedInBoot) => ({ appliedInBoot }),
    "applying-sha256": (applyingSha256) => ({ applyingSha256 }),
    "import-check": (text) => ({ importCheck: JSON.parse(text) }),
    "config-trial": (text) => {
      const [name, since, length, attempt] = text.split(" ");
      const step = valueOf<TrialStep>(TrialStep, name === "told" ? "sent" : name);
      return {
        trial: {
          step,
          since: timeOf(since),
          lengthMs: Math.round(Number(length)),
          attempt: Number(attempt),
        },
      };
    },
    "last-change": (text) => {
      const [, sha256 = "", time, diff = ""] = /^(\S+) (\S+)\n(.*)$/s.exec(text) ?? [];
      return { lastChange: { sha256, time: timeOf(time), diff } };
    },
    "removal-step": (text, spec) => {
      const [name, since] = text.split(" ");
      return withRemoval(spec, {
        step: valueOf<RemovalStep>(RemovalStep, name),
        since: timeOf(since),
      });
    },
    // The drain lists its pods again.
    "draining-pods": () => ({}),
    "reset-in-boot": (resetInBoot, spec) => withRemoval(spec, { resetInBoot }),
    "reset-at": (text, spec) => withRemoval(spec, { resetAt: timeOf(text) }),
    "reset-boots": (text, spec) => withRemoval(spec, { resetBoots: Number(text) }),
  }),
  convert(MachineUpgrade, {
    ...SLOT,
    "earlier-images": (text) => ({
      earlierImages: listOf(text).map((pair) => pair.split("="))
        .map(([version = "", talos = ""]) => ({ version, talos })),
    }),
  }),
  convert(ClusterMachineStatus, {
    "removal-step": (text) => ({
      removalStep: valueOf<RemovalStep>(RemovalStep, text.split(" ")[0]),
    }),
    "silent-since": (text) => ({ silentSince: timeOf(text) }),
    "hostname": (hostname) => ({ hostname }),
  }),
  convert(ClusterMachine, COMPONENTS),
  convert(ClusterMachineConfig, {
    ...COMPONENTS,
    ...ROTATION,
    "hostname": (hostname) => ({ hostname }),
  }),
  convert(ClusterMachineConfigPatch, { "patch-ids": (text) => ({ patchIds: JSON.parse(text) }) }),
  convert(ClusterSecret, ROTATION),
  convert(SecretRotation, {
    ...ROTATION,
    "rotation-waits": (blockers) => ({ blockers }),
    "rotated-talos": startedRotation("os"),
    "rotated-kubernetes": startedRotation("k8s"),
  }),
  convert(ClusterTaint, { "last-issued": (text) => ({ lastIssued: timeOf(text) }) }),
  convert(SchematicConfiguration, {
    "schematic-wish": (settingsHash) => ({ settingsHash }),
    "schematic-sha256": (inputsHash) => ({ inputsHash }),
    "earlier-schematics": (text) => {
      const [originalId, ...pairs] = text.split(" ");
      const earlier = pairs.map((pair) => pair.split("="))
        .map(([settingsHash = "", id = ""]) => ({ settingsHash, id }));
      return { originalId, earlier };
    },
  }),
  convert(KubernetesUpgradeManifestStatus, {
    "compared-at": (text) => ({ comparedAt: timeOf(text) }),
    "compared-version": (comparedVersion) => ({ comparedVersion }),
    "synced-version": (syncedVersion) => ({ syncedVersion }),
  }),
  convert(ClusterBootstrapStatus, { "etcd-machines": (text) => ({ etcdMachines: listOf(text) }) }),
  convert(ClusterConfigVersion, {
    "embedded-discovery-allowed": () => ({ allowsEmbeddedDiscovery: true }),
  }),
  convert(NodeUniqueToken, { "node-token-key": (boot) => ({ boot }) }),
  convert(NodeUniqueTokenStatus, { "node-token-key": (boot) => ({ boot }) }),
  convert(MachineStatus, {
    "platform-labels": (text) => ({ platformLabels: { labels: JSON.parse(text) } }),
  }),
  convert(SiderolinkAPIConfig, {
    "former-join-urls": (text) => ({ formerJoinUrls: listOf(text) }),
    "served-join-urls": (text) => ({ servedJoinUrls: listOf(text) }),
  }),
];

/** Converts every stored type whose controller kept its state in annotations. */
export const typedFields: Migration = {
  name: "annotations to typed fields",
  async run(state) {
    let count = 0;
    for (const run of TYPES) count += await run(state);
    return count;
  },
};
