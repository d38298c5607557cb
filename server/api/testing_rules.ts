// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Shared fixtures for tests of validation rules: a populated state, and table cases with the fields
 * that must be refused.
 *
 * @module
 */

import { create, type Message, type MessageInitShape, toBinary } from "@bufbuild/protobuf";
import { ok, strictEqual } from "node:assert/strict";
import { CodedError } from "../../lib/base/errors.ts";
import type { Change, Metadata, ResourceType } from "../../lib/cosi/resource.ts";
import { openState, type StateCore } from "../../lib/cosi/state/core.ts";
import type { ResourceDraft } from "../../lib/cosi/state/state.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { putResource } from "../../lib/cosi/typed.ts";
import { CATALOGUE } from "../../resources/catalogue.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterBootstrapStatus } from "../../resources/cluster/cluster_statuses.ts";
import { ClusterConfigVersion } from "../../resources/cluster/cluster_identity.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import { LoadBalancerConfig } from "../../resources/cluster/cluster_endpoint.ts";
import { MachineSet, MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { SETTINGS } from "../../resources/cluster/settings.ts";
import { KubernetesRollout } from "../../resources/kubernetes/upgrade.ts";
import { ANNOTATION_IMPORT_IN_PROGRESS, ANNOTATION_INACTIVE } from "../../resources/labels.ts";
import { MachineClass, MachineLabel } from "../../resources/machine/machine.ts";
import { MachineUpgrade } from "../../resources/machine/machine_upgrade.ts";
import { InfraProvider } from "../../resources/provider/infra_provider.ts";
import { OfferedTalosVersion, TalosUpgradeStatus } from "../../resources/talos/talos_version.ts";
import { createDecompressor } from "./compression/dictionary.ts";
import { createAuthorizer } from "./authorizer.ts";
import { createPolicy } from "./policy.ts";
import { ANYBODY } from "./testing.ts";
import { ClusterConfigVersionContract } from "../../resources/cluster/contract.ts";

export const MACHINE = "da201591-b193-433d-a24b-5f76d2aa46ca";
export const CLUSTER = "omni.sidero.dev/cluster";
export const SET = "omni.sidero.dev/machine-set";
export const CONTROL_PLANE = { [CLUSTER]: "a", "omni.sidero.dev/role-controlplane": "" };
export const WORKER = { [CLUSTER]: "a", "omni.sidero.dev/role-worker": "" };
export const CP_NODE = { ...CONTROL_PLANE, [SET]: "a-control-planes" };
export const WORKER_NODE = { ...WORKER, [SET]: "a-workers" };
export const VERSIONS = { talosVersion: "11.0", kubernetesVersion: "1.34.1" };
/** A cluster with settings that are refused today. */
export const EARLIER = {
  ...VERSIONS,
  features: { useEmbeddedDiscoveryService: true },
  backupConfiguration: { enabled: true, interval: { seconds: 3600n } },
};
/** A cluster name that earlier releases accepted. */
export const LEGACY_NAME = "-прод";
export const BALANCER = "https://[fdae::1]:10000";
export const OWN_ENDPOINT = "https://192.0.2.10:6443";
export const LOCKED = { "omni.sidero.dev/cluster-locked": "" };
export const INACTIVE = { [ANNOTATION_INACTIVE]: "" };
export const IMPORTING = { ...LOCKED, [ANNOTATION_IMPORT_IN_PROGRESS]: "" };

/**
 * A client's request, and the fields that the validation error must name; none if it is accepted.
 */
export interface Case<T extends ResourceType = ResourceType> {
  readonly type: T;
  readonly verb?: Change["verb"];
  readonly id: string;
  readonly spec?: MessageInitShape<T["schema"]>;
  readonly labels?: Readonly<Record<string, string>>;
  readonly annotations?: Readonly<Record<string, string>>;
  readonly refused?: readonly string[];
}

/** Type-checks the spec of a case against its resource type. */
export function of<T extends ResourceType>(one: Case<T>): Case {
  return one as unknown as Case;
}

async function fill(state: StateCore): Promise<void> {
  const put = <T extends ResourceType>(
    type: T,
    id: string,
    spec: MessageInitShape<T["schema"]>,
    labels: Readonly<Record<string, string>> = {},
    annotations: Readonly<Record<string, string>> = {},
  ) => putResource(state, type, { id, spec, labels, annotations });
  const kubernetes = { compatibleKubernetesVersions: ["1.34.1", "1.34.2"] };
  await put(OfferedTalosVersion, "11.0", { version: "11.0", ...kubernetes }, {}, {
    "batuta.altlinux.org/talos-version": "1.12.10",
  });
  await put(OfferedTalosVersion, "1.11.5", { version: "1.11.5", ...kubernetes });
  await put(Cluster, "a", VERSIONS);
  await put(ClusterConfigVersion, "a", { version: "v1.12.10" });
  await put(Cluster, "earlier", EARLIER);
  await put(Cluster, "locked", VERSIONS, {}, LOCKED);
  const inLocked = { ...WORKER, [CLUSTER]: "locked" };
  await put(MachineSet, "locked-workers", {}, inLocked);
  await put(MachineSetNode, MACHINE.replace("d", "1"), {}, {
    ...inLocked,
    [SET]: "locked-workers",
  });
  await put(MachineClass, "class", { matchLabels: ["a"] });
  await put(MachineClass, "unused", { matchLabels: ["a"] });
  await put(MachineSet, "a-control-planes", {}, CONTROL_PLANE);
  await put(MachineSet, "a-workers", {}, WORKER);
  await put(MachineSet, "a-classed", { machineAllocation: { name: "class" } }, WORKER);
  await put(MachineSetNode, MACHINE, {}, CP_NODE);
  await put(MachineSetNode, MACHINE.replace("d", "b"), {}, WORKER_NODE, {
    "omni.sidero.dev/locked": "",
  });
  await put(MachineSetNode, MACHINE.replace("d", "7"), {}, WORKER_NODE, {
    "batuta.altlinux.org/replaces": MACHINE.replace("d", "b"),
  });
  await put(ClusterMachine, MACHINE, {}, CP_NODE);
  await put(Cluster, "empty", VERSIONS);
  await put(ClusterConfigVersion, "empty", { version: "v1.12.10" });
  await put(Cluster, "importing", VERSIONS, {}, IMPORTING);
  await put(Cluster, "removing", VERSIONS, {}, { ...IMPORTING, [SETTINGS.podAdmin.key]: "remove" });
  await put(Cluster, "keeping", VERSIONS, {}, { ...IMPORTING, [SETTINGS.podAdmin.key]: "keep" });
  await put(Cluster, "raised", VERSIONS);
  await put(ClusterConfigVersion, "raised", { version: "v1.12", initialVersion: "v1.10" });
  await put(Cluster, "annotated", VERSIONS, {}, { [SETTINGS.contract.key]: "v1.11" });
  await put(Cluster, "requested", VERSIONS);
  await put(Cluster, "inactive", VERSIONS);
  await put(ClusterConfigVersionContract, "requested", { version: "v1.12" });
  await put(ClusterConfigVersionContract, "planned", { version: "v1.12" });
  await put(ClusterConfigVersionContract, "inactive", { version: "v1.13" }, {}, INACTIVE);
  await put(Cluster, "behind", VERSIONS);
  await put(ClusterConfigVersion, "behind", { version: "v1.10" });
  const installed = { version: "1.11.5", talos: "1.11.5" };
  await put(MachineUpgrade, MACHINE.replace("d", "9"), { installed }, { [CLUSTER]: "behind" });
  await put(Cluster, "upgrading", VERSIONS);
  await put(ClusterMachine, MACHINE.replace("d", "7"), {}, { [CLUSTER]: "upgrading" });
  await put(TalosUpgradeStatus, "upgrading", { lastUpgradeVersion: "10.9" });
  await put(KubernetesRollout, "upgrading", { version: VERSIONS.kubernetesVersion });
  await put(Cluster, LEGACY_NAME, VERSIONS);
  await put(MachineLabel, MACHINE, {}, { "old key": "a,b" });
  await put(InfraProvider, "proxmox", {});
  await put(Cluster, "hooked", VERSIONS, {}, { [SETTINGS.hooks.key]: "[{name: noout}]" });
  await put(Cluster, "unhooked", VERSIONS, {}, { [SETTINGS.hooks.key]: "" });
  await put(Cluster, "balanced", VERSIONS);
  await put(Cluster, "independent", VERSIONS, {}, { [SETTINGS.endpoint.key]: OWN_ENDPOINT });
  for (const id of ["balanced", "independent"]) {
    await put(LoadBalancerConfig, id, { siderolinkEndpoint: BALANCER });
    await put(ClusterBootstrapStatus, id, { bootstrapped: true });
  }
}

function draftOf({ type, id, spec, labels = {}, annotations = {} }: Case): ResourceDraft {
  const metadata: Metadata = {
    namespace: type.namespace,
    type: type.type,
    id,
    version: 0,
    owner: "",
    phase: "running",
    created: undefined,
    updated: undefined,
    finalizers: [],
    labels,
    annotations,
  };
  const message: Message = create(type.schema, spec);
  return { metadata, protoSpec: toBinary(type.schema, message), yamlSpec: "" };
}

/** Declares a test for each case. */
export function testRules(cases: readonly Case[]): void {
  for (const [index, one] of cases.entries()) {
    const { type, id, verb = "create", refused = [] } = one;
    const what = `${verb} ${type.display.displayType} "${id}"`;
    const verdict = refused.length === 0 ? "accepts" : `names ${refused.join(", ")} in`;
    Deno.test(`createPolicy() ${verdict} ${what} (case ${index})`, async () => {
      const state = await openState({ store: openMemoryStore() });
      try {
        await fill(state);
        const policy = createPolicy({
          types: CATALOGUE,
          authorizer: createAuthorizer(CATALOGUE),
          state,
          decompressor: createDecompressor(),
        });
        const draft = draftOf(one);
        let message = "";
        try {
          const isWrite = verb === "create" || verb === "update";
          policy.check(verb, draft.metadata, ANYBODY, isWrite ? draft : undefined);
        } catch (error) {
          ok(error instanceof CodedError && error.code === "invalidArgument", String(error));
          message = error.message;
        }
        strictEqual(message === "", refused.length === 0, message);
        for (const field of refused) ok(message.includes(`${field} `), message);
      } finally {
        await state.close();
      }
    });
  }
}
