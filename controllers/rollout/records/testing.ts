// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs the record controllers beside a small generator. The test plays the operations. @module */

import { MachineObservationSpec_Phase as ObservedPhase } from "../../../proto/gen/batuta/observation_pb.ts";
import { type Harness, type SpecInit, startHarness } from "../../../lib/cosi/testing.ts";
import { CONFIG_INPUTS, hashAttempt, hashUserInputs } from "../../config/generate/config_inputs.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import { hashText } from "../../config/config_hash.ts";
import {
  MachineRollout_Phase as Phase,
  type RolloutChange,
  RolloutChange_Kind as Kind,
  RolloutSpec_Outcome as Outcome,
} from "../../../proto/gen/batuta/rollout_record_pb.ts";
import { clusterMachineConfigPatchesController } from "../../config/generate/cluster_machine_config_patches.ts";
import { recordControllers } from "./controllers.ts";
import { defineController } from "../../../lib/cosi/controller.ts";
import { instantMs, type ResourceType } from "../../../lib/cosi/resource.ts";
import { GateState, RotationStep } from "../../../proto/gen/batuta/controller_state_pb.ts";
import type { PastChange } from "../../../proto/gen/batuta/history_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { MachineRolloutStatus, Rollout } from "../../../resources/rollout/rollout.ts";
import { MachineObservation } from "../../../resources/config/machine_observation.ts";

/** The first versions of the cluster. */
export const VERSIONS = { talosVersion: "1.13.0", kubernetesVersion: "1.34.0" };
const LABELS = { [LABEL_CLUSTER]: "c", [LABEL_MACHINE_SET]: "workers" };

/** Joins the patches, leaves comments out, and refuses the text "invalid". */
const GENERATOR = defineController({
  name: "test.Generator",
  primary: ClusterMachine,
  inputs: CONFIG_INPUTS,
  output: ClusterMachineConfig,
  keepsPrimary: false,
  plan: (machine, facts) => {
    const texts = facts.patches?.spec.patches.filter((text) => !text.startsWith("#")) ?? [];
    if (texts.includes("invalid")) {
      const origin = { refusedSha256: hashAttempt(machine, facts) };
      return {
        kind: "write",
        spec: {
          data: facts.current?.spec.data ?? new Uint8Array(),
          generationError: "invalid",
          origin,
        },
      };
    }
    const { components } = machine.spec;
    const rotationStep = facts.secrets?.spec.rotationStep ?? RotationStep.NONE;
    const data = new TextEncoder().encode(JSON.stringify([texts, components, rotationStep]));
    return {
      kind: "write",
      spec: { data, components, rotationStep, origin: { inputsSha256: hashUserInputs(facts) } },
    };
  },
});

function nameOf(change: RolloutChange | undefined): string {
  const { kind = Kind.CONFIG, subject, revision } = change ?? {};
  return kind === Kind.PATCH ? `${revision ? "" : "-"}${subject}` : Kind[kind];
}

/** A cluster "c" whose machines have their first configuration. */
export class RecordedCluster implements AsyncDisposable {
  readonly history: PastChange[] = [];
  readonly harness: Harness;
  #nowMs = Date.now();
  readonly #others = [
    GENERATOR,
    clusterMachineConfigPatchesController({ textOf: ({ spec }) => spec.data }),
  ];

  private constructor() {
    this.harness = startHarness(...this.#others);
  }

  /** `before` runs without the record controllers, as an earlier release did. */
  static async start(
    ids: readonly string[],
    before?: (cluster: RecordedCluster) => Promise<void>,
  ): Promise<RecordedCluster> {
    const cluster = new RecordedCluster();
    const { harness } = cluster;
    await harness.create(Cluster, "c", VERSIONS);
    await Promise.all(ids.flatMap((id) => [
      harness.create(Machine, id, { connected: true }),
      harness.create(ClusterMachineConfigStatus, id, {}),
      harness.create(ClusterMachine, id, { kubernetesVersion: VERSIONS.kubernetesVersion }, {
        labels: LABELS,
      }),
    ]));
    await harness.settled();
    await cluster.pass(...ids);
    await before?.(cluster);
    await cluster.restart();
    return cluster;
  }

  async restart(): Promise<void> {
    const clock = { nowMs: () => this.#nowMs += 1_000 };
    await this.harness.restart(
      ...this.#others,
      ...recordControllers({ clock, history: { list: () => this.history } }),
    );
    await this.harness.settled();
  }

  async put<T extends ResourceType>(
    type: T,
    id: string,
    spec: SpecInit<T>,
    annotations = {},
  ): Promise<void> {
    if (await this.harness.find(type, id)) {
      await this.harness.update(type, id, spec, { annotations });
    } else await this.harness.create(type, id, spec, { labels: LABELS, annotations });
    await this.harness.settled();
  }

  async remove(type: ResourceType, id: string): Promise<void> {
    await this.harness.destroy(type, id);
    await this.harness.settled();
  }

  /** The machines get their configuration, and enter the health gate. */
  apply(...ids: string[]): Promise<void> {
    return this.#configure(ids, GateState.PENDING);
  }

  /** The machines have their configuration, and leave the health gate. */
  pass(...ids: string[]): Promise<void> {
    return this.#configure(ids, GateState.NONE);
  }

  async #configure(ids: readonly string[], gate: GateState): Promise<void> {
    await Promise.all(ids.map(async (id) => {
      const config = await this.harness.find(ClusterMachineConfig, id);
      await this.harness.update(ClusterMachineConfigStatus, id, {
        clusterMachineConfigSha256: hashText(config?.spec.data ?? ""),
        clusterMachineConfigVersion: String(config?.metadata.version),
        gate,
      });
    }));
    await this.harness.settled();
  }

  /** The machine fails with the configuration that it runs. */
  async fail(id: string): Promise<void> {
    const status = await this.harness.find(ClusterMachineConfigStatus, id);
    const change = status?.spec.clusterMachineConfigSha256 ?? "";
    await this.put(MachineObservation, id, { phase: ObservedPhase.FAILED, change, failure: {} });
  }

  /** A machine's phase in each desired change, such as "tuning FAILED". "-" marks a removal. */
  async phases(id: string): Promise<string[]> {
    const { rollouts = [] } = (await this.harness.find(MachineRolloutStatus, id))?.spec ?? {};
    return rollouts.filter(({ isSuperseded }) => !isSuperseded).map(({ change, phase }) =>
      `${nameOf(change)} ${Phase[phase]}`
    );
  }

  /** The outcome of each rollout, oldest first. */
  async outcomes(): Promise<string[]> {
    return (await this.harness.list(Rollout)).map(({ spec }) => spec)
      .sort((a, b) => instantMs(a.started) - instantMs(b.started))
      .map(({ change, outcome }) => `${nameOf(change)} ${Outcome[outcome]}`);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.harness[Symbol.asyncDispose]();
  }
}
