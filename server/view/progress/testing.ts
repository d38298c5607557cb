// SPDX-License-Identifier: AGPL-3.0-or-later

/** Builds the resources of a cluster for the tests of its progress. @module */

import { readRollouts } from "../../../controllers/shared/recorded_rollouts.ts";
import { MachineRolloutStatus, Rollout } from "../../../resources/rollout/rollout.ts";
import type {
  MachineRollout_Phase as Phase,
  MachineRolloutSchema,
} from "../../../proto/gen/batuta/rollout_record_pb.ts";
import { create, type MessageInitShape, toBinary } from "@bufbuild/protobuf";
import { ok } from "node:assert/strict";
import type { LiveView, Metadata, Resource, ResourceType } from "../../../lib/cosi/resource.ts";
import { RawResource } from "../../../lib/cosi/state/raw_resource.ts";
import { newMetadata } from "../../../lib/cosi/typed.ts";
import type { Operation } from "../../../proto/gen/batuta/progress_pb.ts";
import { MachineFlag, MachineState } from "../../../proto/gen/batuta/view_pb.ts";
import type { ClusterMachineStatusSpec_Stage as Stage } from "../../../proto/gen/omni/specs_pb.ts";
import { CATALOGUE } from "../../../resources/catalogue.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import {
  ANNOTATION_WAS_READY,
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
} from "../../../resources/labels.ts";
import { viewOf } from "../explain/testing.ts";
import type { Row } from "../fleet/row.ts";
import { countSteps, type ProgressFacts } from "./operation.ts";

/** A point in time. */
export function at(seconds: number) {
  return { seconds: BigInt(seconds), nanos: 0 };
}

/** A resource of the cluster `prod`. IDs that start with `cp` are control planes. */
export function resourceOf<T extends ResourceType>(
  type: T,
  id: string,
  spec: MessageInitShape<T["schema"]>,
  metadata: Partial<Metadata> = {},
): Resource<T> {
  const labels = id.startsWith("cp") ? { [LABEL_CONTROL_PLANE_ROLE]: "" } : {};
  return {
    metadata: { ...newMetadata(type, id), version: 1, created: at(1_000), labels, ...metadata },
    spec: create<T["schema"]>(type.schema, spec),
  };
}

/** The MachineSetNode and the status of a machine that is ready, or at a stage of its first boot. */
export function machineOf(
  id: string,
  stage: Stage | "ready",
  annotations: Metadata["annotations"] = {},
  node: Partial<Metadata> = {},
): Resource<ResourceType>[] {
  const isReady = stage === "ready";
  return [
    resourceOf(MachineSetNode, id, {}, node),
    resourceOf(
      ClusterMachineStatus,
      id,
      isReady ? { ready: true, configUpToDate: true } : { stage },
      { annotations: { ...isReady && { [ANNOTATION_WAS_READY]: "" }, ...annotations } },
    ),
  ];
}

type RecordInit = Omit<MessageInitShape<typeof MachineRolloutSchema>, "$typeName">;

/** A rollout, and the phase or the record of each machine. */
export interface RolloutInit {
  readonly spec: MessageInitShape<typeof Rollout.schema>;
  readonly machines: Readonly<Record<string, Phase | RecordInit>>;
}

/** The stored resources of some rollouts. Their IDs are r0, r1 and so on. */
export function recordsOf(...all: RolloutInit[]): Resource<ResourceType>[] {
  const metadata = { labels: { [LABEL_CLUSTER]: "prod" } };
  const ids = new Set(all.flatMap(({ machines }) => Object.keys(machines)));
  const rolloutsOf = (id: string): RecordInit[] =>
    all.flatMap(({ spec: { change }, machines: { [id]: record } }) =>
      record === undefined
        ? []
        : { change, ...typeof record === "object" ? record : { phase: record } }
    );
  return [
    ...all.map(({ spec }, at) =>
      resourceOf(Rollout, `prod-r${at}`, { ...spec, id: `r${at}` }, metadata)
    ),
    ...[...ids].map((id) =>
      resourceOf(MachineRolloutStatus, id, { rollouts: rolloutsOf(id) }, metadata)
    ),
  ];
}

function rawOf({ metadata, spec }: Resource<ResourceType>): RawResource {
  const type = CATALOGUE.find((each) => each.type === metadata.type);
  ok(type, metadata.type);
  return new RawResource(metadata, toBinary(type.schema, spec));
}

/** The facts of these resources. Each machine has the host name `host-<ID>`. */
export function factsOf(
  resources: readonly Resource<ResourceType>[],
  cluster: Partial<Metadata> = {},
  rows: Readonly<Record<string, Partial<Row>>> = {},
): ProgressFacts {
  const byType = new Map(
    [...Map.groupBy(resources, ({ metadata }) => metadata.type)].map((
      [type, all],
    ) => [type, new Map(all.map((one) => [one.metadata.id, one]))]),
  );
  // The cast is safe: each map contains only resources of the type that is its key.
  const view = (({ type }: ResourceType) => byType.get(type) ?? new Map()) as LiveView;
  const versions = { talosVersion: "1.13.9", kubernetesVersion: "1.35.0" };
  const state = viewOf(resources.map(rawOf));
  return {
    state,
    reader: {
      ...state,
      findMachine: () => undefined,
      findOwner: () => undefined,
      nowMs: 10_000_000,
    },
    mayRead: () => true,
    readable: (changes) => changes,
    rollouts: readRollouts(state, "prod"),
    unconfigured: new Set(),
    nowMs: 10_000_000,
    cluster: resourceOf(Cluster, "prod", versions, cluster),
    view,
    rows: new Map([...view(MachineSetNode).keys()].map((id) => {
      const flags = id.startsWith("cp") ? MachineFlag.CONTROL_PLANE : 0;
      return [id, {
        name: `host-${id}`,
        state: MachineState.RUNNING,
        stage: "ready",
        reason: "",
        flags,
        ...rows[id],
      }];
    })),
  };
}

/** One line for each step, such as `Booting active 1/3`. */
export function stepLines(operation: Operation | undefined): string[] {
  return (operation ? countSteps(operation) : []).map(({ label, state, passed, total }) =>
    `${label} ${state} ${passed}/${total}`
  );
}

/** One line for each machine, such as `host-cp1 active Booting`. */
export function machineLines(operation: Operation | undefined): string[] {
  return operation?.machines.map(({ name, state, step }) =>
    [name, state, ...state === "skipped" ? [] : [operation.steps[step]?.label]].join(" ").trim()
  ) ?? [];
}
