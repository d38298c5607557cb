// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs the server's generator on the plan of an adoption. @module */

import { fakeResource } from "../../../lib/cosi/testing.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import {
  ClusterConfigVersion,
  ClusterSecret,
} from "../../../resources/cluster/cluster_identity.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { LoadBalancerConfig } from "../../../resources/cluster/cluster_endpoint.ts";
import { SETTINGS, settingsOf } from "../../../resources/cluster/settings.ts";
import {
  ClusterMachineConfigPatch,
  MachineConfigGenOption,
} from "../../../resources/config/machine_config.ts";
import { ConfigSecret } from "../../../resources/config/config_secret.ts";
import { ANNOTATION_SECRETS, LABEL_CONTROL_PLANE_ROLE } from "../../../resources/labels.ts";
import { MachineJoinConfig } from "../../../resources/link/join_config.ts";
import { MachineInstallDiskStatus } from "../../../resources/machine/installation.ts";
import { TalosConfig } from "../../../resources/talos/talos_session.ts";
import { patchesFor } from "../../../talos/config/adoption/patches.ts";
import type { AdoptionPlan, PlannedMachine } from "../../../talos/config/adoption/plan.ts";
import { JOIN } from "../../../talos/config/adoption/testing.ts";
import { formatContract } from "../../../talos/config/contract.ts";
import { enableReferences } from "../../../talos/config/secret_values.ts";
import { bundleToJson } from "../../../talos/config/secrets/bundle.ts";
import { planClusterMachineConfig } from "./config_plan.ts";

/** What a user changes after the adoption. */
export interface LaterChange {
  readonly contract?: string;
  /** Their addresses, in a cluster whose endpoint is the server's load balancer. */
  readonly controlPlanes?: string[];
  readonly annotations?: Readonly<Record<string, string>>;
}

/** The configuration of an adopted machine. Throws the error of an invalid one. */
export function generateAdopted(
  plan: AdoptionPlan,
  machine: PlannedMachine,
  { contract, annotations, controlPlanes }: LaterChange = {},
): string {
  const { id, layout, machineType } = machine;
  const cluster = fakeResource(Cluster, "c", {}, {
    annotations: {
      [SETTINGS.endpoint.key]: plan.endpoint,
      [SETTINGS.talosClusterName.key]: plan.clusterName,
      ...layout.length > 0 && { [SETTINGS.secretDocuments.key]: layout.join() },
      ...plan.podAdmin && { [SETTINGS.podAdmin.key]: "keep" },
      ...annotations,
    },
  });
  const adopted = formatContract(plan.contract);
  const texts = patchesFor(plan.patches, machine)
    .map(({ stored, secrets }) => enableReferences(stored, secrets));
  const labels = machineType === "worker" ? {} : { [LABEL_CONTROL_PLANE_ROLE]: "" };
  const { kubernetesVersion, talosVersion } = plan;
  const member = fakeResource(ClusterMachine, id, { kubernetesVersion }, { labels });
  const result = planClusterMachineConfig(member, {
    cluster,
    settings: settingsOf(cluster.metadata),
    version: fakeResource(ClusterConfigVersion, "c", {
      version: contract ?? adopted,
      bootsWithoutServer: plan.bootsWithoutServer,
      initialVersion: contract ? adopted : "",
    }),
    secrets: fakeResource(ClusterSecret, "c", {
      data: new TextEncoder().encode(bundleToJson(plan.bundle)),
    }),
    credentials: fakeResource(TalosConfig, "c", {}),
    balancer: fakeResource(LoadBalancerConfig, "c", {
      siderolinkEndpoint: controlPlanes ? plan.endpoint : "https://[fd00::1]:1",
    }),
    joinConfig: fakeResource(MachineJoinConfig, id, { config: { config: JOIN } }),
    genOptions: fakeResource(MachineConfigGenOption, id, {
      installImage: { talosVersion, platform: "metal" },
    }),
    installDisk: fakeResource(MachineInstallDiskStatus, id, { disk: machine.systemDisk }),
    patches: fakeResource(ClusterMachineConfigPatch, id, { patches: texts }, {
      annotations: { [ANNOTATION_SECRETS]: [...plan.secrets.keys()].join() },
    }),
    configSecrets: [...plan.secrets].map(([name, value]) =>
      fakeResource(ConfigSecret, `c/${name}`, { value })
    ),
    controlPlanes,
    assignment: undefined,
    site: undefined,
    factory: undefined,
    current: undefined,
    status: undefined,
    boot: undefined,
    upgrade: undefined,
  }, { factoryHost: "factory.example", template: undefined });
  if (result.kind !== "write") throw new Error(JSON.stringify(result));
  if (result.spec.generationError) throw new Error(result.spec.generationError);
  return new TextDecoder().decode(result.spec.data);
}
