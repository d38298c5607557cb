// SPDX-License-Identifier: AGPL-3.0-or-later

/** A cluster for tests of the code that reads evidence: stored resources, etcd and one volume. @module */

import { MachineDisruptionSpec_Step as Step } from "../../../proto/gen/batuta/disruption_pb.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import type { ListOptions, Reader } from "../../../lib/cosi/reader.ts";
import { readNode } from "../../../adapters/kubernetes/objects.ts";
import {
  ClusterMachine,
  ClusterMachineIdentity,
} from "../../../resources/cluster/cluster_machine.ts";
import type { FinalCheckPorts } from "./final_check.ts";
import { bundleToJson, generateBundle } from "../../../talos/config/secrets/bundle.ts";
import { fakeEtcd } from "../../safety/etcd/testing.ts";
import {
  ClusterDisruptions,
  MachineDisruption,
} from "../../../resources/maintenance/disruption.ts";
import type { Metadata, Resource, ResourceType } from "../../../lib/cosi/resource.ts";
import { LoadBalancerConfig } from "../../../resources/cluster/cluster_endpoint.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import { HEALTHY_KUBERNETES, HEALTHY_TALOS, liveStatus } from "../../safety/evidence/testing.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { TalosMachineStatus } from "../../../resources/talos_cache/runtime.ts";
import { parseContract } from "../../../talos/config/contract.ts";
import { TalosSessionStatus } from "../../../resources/talos/talos_session.ts";
import { ClusterBootstrapStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import { ClusterSecret } from "../../../resources/cluster/cluster_identity.ts";
import {
  LABEL_CACHED_MACHINE,
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { fakeResource, type SpecInit } from "../../../lib/cosi/testing.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { ok } from "node:assert/strict";
import type { Controller } from "../../../lib/cosi/controller.ts";
import { readInputs } from "../../../lib/cosi/inputs.ts";
import type { Plan } from "../../../lib/cosi/plan.ts";

const BUNDLE = await generateBundle({ contract: parseContract("v1.6"), nowMs: Date.now() });
const CHECKS = JSON.stringify([{
  name: "data",
  apiVersion: "v1",
  resource: "volumes",
  condition: "size(object.on) > 1",
  wipeCondition: "object.on.exists(n, !(n in nodes))",
}]);

/** The result of {@linkcode createWorld}. */
export type World = ReturnType<typeof createWorld>;

/** The healthy cluster `c`, with the workers `w` and `x`, a budget of one and a health check. */
export function createWorld(members = "a b c", planes = "abc") {
  const { put, edit, reader } = createStore(planes);
  put(Cluster, "c", {}, { [SETTINGS.healthChecks.key]: CHECKS });
  put(ClusterBootstrapStatus, "c", { bootstrapped: true });
  put(ClusterSecret, "c", { data: new TextEncoder().encode(bundleToJson(BUNDLE)) });
  put(LoadBalancerConfig, "c", { endpoints: ["[fdae::1]:6443"] });
  const ids = [...planes, ..."wx"];
  for (const id of ids) {
    put(ClusterMachine, id, {});
    put(MachineSetNode, id, {});
    put(ClusterMachineIdentity, id, { nodename: id });
    put(Machine, id, { connected: true });
    put(TalosSessionStatus, id, { connected: true });
    put(TalosMachineStatus, id, liveStatus(true));
  }
  const now = {
    nowMs: 1e9,
    hasApi: true,
    isCordoned: true,
    nodes: ids.map((name): { name: string; systemUUID?: string } => ({ name })),
    replicas: ["w", "x"],
    expired: "",
  };
  const answer = <T>(value: T): Promise<T> =>
    now.hasApi ? Promise.resolve(value) : Promise.reject(new CodedError("unavailable", "No API"));
  const ports: FinalCheckPorts = {
    clock: { nowMs: () => now.nowMs },
    talos: { ...HEALTHY_TALOS, ...fakeEtcd(members) },
    kubernetes: {
      ...HEALTHY_KUBERNETES,
      health: () => Promise.resolve({ isReady: now.hasApi, reason: "" }),
      list: (_target, path) => answer(path.endsWith("/v1/volumes") ? [{ on: now.replicas }] : []),
      listNodes: () =>
        answer(
          now.nodes.map(({ name, ...nodeInfo }) =>
            readNode({
              metadata: { name },
              spec: { unschedulable: now.isCordoned },
              status: { nodeInfo },
            })
          ),
        ),
      readNodeEvidence: (_target, { node }) =>
        answer({
          ready: now.expired.includes(node) ? "Unknown" : "True",
          reason: "",
          renewTime: "",
          pods: {},
        }),
    },
  };
  /** Stores a budget slot and a finished drain for the operation ID `t`, and returns the machine. */
  const drain = (machine: string) => {
    put(ClusterDisruptions, "c", { grants: [{ machine }] });
    put(MachineDisruption, machine, { step: Step.READY, tickets: ["t"], isDrained: true });
    return put(ClusterMachine, machine, {});
  };
  return Object.assign(now, { put, edit, reader, ports, drain });
}

function createStore(planes: string) {
  const stored = new Map<ResourceType, Map<string, Resource<ResourceType>>>();
  /** Adds fields and annotations to a resource. */
  const put = <T extends ResourceType>(
    type: T,
    id: string,
    spec: SpecInit<T>,
    annotations = {},
  ) => {
    const before = stored.get(type)?.get(id);
    const resource = fakeResource(type, id, spec, {
      annotations: { ...before?.metadata.annotations, ...annotations },
      labels: {
        [LABEL_CLUSTER]: "c",
        [LABEL_MACHINE_SET]: "s",
        [LABEL_CACHED_MACHINE]: id,
        ...planes.includes(id) && { [LABEL_CONTROL_PLANE_ROLE]: "" },
      },
    });
    const kept = Object.entries(before?.spec ?? {}).filter(([key]) => !(key in spec));
    const merged = { ...resource, spec: { ...resource.spec, ...Object.fromEntries(kept) } };
    stored.set(type, (stored.get(type) ?? new Map()).set(id, merged));
    return resource;
  };
  /** Changes the phase or owner of a resource, or adds labels. The next `put` undoes that. */
  const edit = (
    type: ResourceType,
    id: string,
    { phase = "running", owner = "", labels }: Partial<Metadata>,
  ) => {
    const { metadata, spec } = stored.get(type)?.get(id) ?? put(type, id, {});
    stored.get(type)?.set(id, {
      metadata: { ...metadata, phase, owner, labels: { ...metadata.labels, ...labels } },
      spec,
    });
  };
  const reader = {
    find: (type: ResourceType, id: string) => stored.get(type)?.get(id),
    list: (type: ResourceType, { labels = {} }: ListOptions = {}) =>
      [...stored.get(type)?.values() ?? []].filter(({ metadata }) =>
        Object.entries(labels).every(([key, value]) => metadata.labels[key] === value)
      ),
  } as unknown as Reader<ResourceType>;
  return { put, edit, reader };
}

/** The facts that a controller reads about one stored resource. */
export async function gather({ reader }: World, controller: Controller, id: string) {
  ok(controller.shape !== "collector");
  const primary = await reader.find(controller.primary, id);
  ok(primary);
  const { signal } = new AbortController();
  const inputs = await readInputs(controller.inputs, primary, reader);
  const facts: unknown = {
    ...inputs,
    ...await controller.gather?.(primary, reader, { inputs, signal }),
  };
  return { primary, facts, signal };
}

/** Reconciles one resource once, without an engine, and stores the output; absent if there is none. */
export async function reconcile<T extends ResourceType>(
  world: World,
  controller: Controller,
  output: T,
  id: string,
) {
  ok(controller.shape !== "collector");
  const { primary, ...options } = await gather(world, controller, id);
  const plan = controller.plan(primary, options.facts) as Plan<T, object>;
  if (plan.kind !== "write") return undefined;
  const result = plan.action && await controller.act?.(primary, plan.action, options);
  const { spec } = world.put(output, id, { ...plan.spec, ...result ?? {} } as SpecInit<T>);
  return { spec, retryAfterMs: plan.retryAfterMs };
}
