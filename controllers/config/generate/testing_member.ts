// SPDX-License-Identifier: AGPL-3.0-or-later

/** The generator's inputs for one member of a cluster. @module */

import { ok } from "node:assert/strict";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import { RotationStep } from "../../../proto/gen/batuta/controller_state_pb.ts";
import {
  ClusterConfigVersion,
  ClusterSecret,
} from "../../../resources/cluster/cluster_identity.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { LoadBalancerConfig } from "../../../resources/cluster/cluster_endpoint.ts";
import { settingsOf } from "../../../resources/cluster/settings.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigPatch,
  MachineConfigGenOption,
} from "../../../resources/config/machine_config.ts";
import { LABEL_CLUSTER, LABEL_CONTROL_PLANE_ROLE } from "../../../resources/labels.ts";
import { MachineJoinConfig } from "../../../resources/link/join_config.ts";
import { MachineInstallDiskStatus } from "../../../resources/machine/installation.ts";
import { TalosConfig } from "../../../resources/talos/talos_session.ts";
import { parseContract } from "../../../talos/config/contract.ts";
import { makeJoinConfig } from "../../../talos/config/join_config.ts";
import { bundleToJson, generateBundle } from "../../../talos/config/secrets/bundle.ts";
import { storedPair } from "../../shared/rotation_steps.ts";
import { type ConfigFacts, planClusterMachineConfig } from "./config_plan.ts";

/** The secrets of the cluster. */
export const BUNDLE = await generateBundle({ contract: parseContract("v1.13"), nowMs: Date.now() });

/** The inputs that tests vary. */
export interface MemberInputs extends Partial<ConfigFacts> {
  readonly contract?: string;
  /** The Talos version that runs; by default that of the contract. */
  readonly talos?: string;
  readonly texts?: readonly string[];
  readonly joinToken?: string;
  readonly kubernetesVersion?: string;
  readonly components?: { readonly versions: Record<string, string>; readonly known: string[] };
  readonly isWorker?: boolean;
}

/** The secrets of the cluster at a step of a CA rotation. */
export function secretsAt(
  rotationStep: RotationStep,
  authority: "os" | "k8s",
): Resource<typeof ClusterSecret> {
  const [old, next] = [BUNDLE.certs[authority], BUNDLE.certs.etcd];
  const [issuing, other] = rotationStep < RotationStep.ISSUE_FIRST ? [old, next] : [next, old];
  const json = bundleToJson({ ...BUNDLE, certs: { ...BUNDLE.certs, [authority]: issuing } });
  const extraCerts = { [authority]: storedPair({ crt: other.crt, key: "" }) };
  return fakeResource(ClusterSecret, "c", {
    rotationStep,
    data: new TextEncoder().encode(json),
    ...rotationStep !== RotationStep.DROP && { extraCerts },
  });
}

/** All inputs of a member. */
export function factsOf(inputs: MemberInputs): ConfigFacts {
  const { contract = "v1.13", talos = `${contract}.0`, texts = [], joinToken = "first" } = inputs;
  const ports = { eventSinkPort: 8091, logServerPort: 8092 };
  const { config } = makeJoinConfig({ apiUrl: "https://batuta.example", joinToken, ...ports });
  const patchIds = texts.map((_, at) => `p${at}`);
  return {
    cluster: undefined,
    controlPlanes: undefined,
    assignment: undefined,
    configSecrets: [],
    site: undefined,
    factory: undefined,
    current: undefined,
    status: undefined,
    boot: undefined,
    upgrade: undefined,
    settings: settingsOf(),
    secrets: fakeResource(ClusterSecret, "c", {
      data: new TextEncoder().encode(bundleToJson(BUNDLE)),
    }),
    version: fakeResource(ClusterConfigVersion, "c", { version: contract }),
    credentials: fakeResource(TalosConfig, "c", {}),
    balancer: fakeResource(LoadBalancerConfig, "c", { siderolinkEndpoint: "https://[fd00::1]:1" }),
    joinConfig: fakeResource(MachineJoinConfig, "m", { config: { config } }),
    genOptions: fakeResource(MachineConfigGenOption, "m", {
      installImage: { talosVersion: talos, platform: "metal", schematicId: "s" },
    }),
    installDisk: fakeResource(MachineInstallDiskStatus, "m", { disk: "/dev/vda" }),
    patches: fakeResource(ClusterMachineConfigPatch, "m", { patches: [...texts], patchIds }),
    ...inputs,
  };
}

/** Runs the generator, and returns its output as it is stored. */
export function generateMember(inputs: MemberInputs): Resource<typeof ClusterMachineConfig> {
  const { kubernetesVersion = "1.34.1", components, isWorker } = inputs;
  const labels = { [LABEL_CLUSTER]: "c", ...!isWorker && { [LABEL_CONTROL_PLANE_ROLE]: "" } };
  const plan = planClusterMachineConfig(
    fakeResource(ClusterMachine, "m", { kubernetesVersion, components }, { labels }),
    factsOf(inputs),
    { factoryHost: "factory.example", template: undefined },
  );
  ok(plan.kind === "write", JSON.stringify(plan));
  return fakeResource(ClusterMachineConfig, "m", plan.spec);
}

/** The text of a generated configuration. */
export function textOf({ spec }: Resource<typeof ClusterMachineConfig>): string {
  return new TextDecoder().decode(spec.data);
}
