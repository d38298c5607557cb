// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Records each machine's entry (affiliate) in the Talos discovery service, and deletes the entry
 * after the machine has left the cluster.
 *
 * The removal of a machine does not wait for this: the record belongs to the cluster.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import type { Clock } from "../../../lib/base/clock.ts";
import { formatError } from "../../../lib/base/errors.ts";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import {
  type FactsOf,
  group,
  many,
  one,
  outside,
  quiet,
  readInputs,
  unread,
} from "../../../lib/cosi/inputs.ts";
import type { Plan } from "../../../lib/cosi/plan.ts";
import {
  type ClusterAffiliatesSpec_Affiliate as Affiliate,
  ClusterAffiliatesSpec_AffiliateSchema as AffiliateSchema,
} from "../../../proto/gen/batuta/kubernetes_upkeep_pb.ts";
import { isDetaching } from "../../../resources/cluster/adoption.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import {
  ClusterMachine,
  ClusterMachineIdentity,
} from "../../../resources/cluster/cluster_machine.ts";
import { ClusterMachineConfig } from "../../../resources/config/machine_config.ts";
import { ClusterAffiliates } from "../../../resources/kubernetes/discovery.ts";
import { KubernetesSession } from "../../../resources/kubernetes/session.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { KubernetesReason } from "../../../resources/reasons/kubernetes.ts";
import {
  configFacts,
  discoveryEndpointsOf,
  parseDocuments,
} from "../../../talos/config/documents.ts";
import type { DiscoveryServices } from "../../../talos/discovery.ts";

const MEMBERS = {
  machines: many(ClusterMachine, LABEL_CLUSTER),
  identities: many(ClusterMachineIdentity, LABEL_CLUSTER),
  configs: many(ClusterMachineConfig, LABEL_CLUSTER),
};

type Affiliates = Record<string, Affiliate>;

/** A discovery service expires an entry that was not renewed for this time. */
const EXPIRY_MS = 30 * 60_000;

export function affiliatesController(
  { clock, discovery }: { readonly clock: Clock; readonly discovery: DiscoveryServices },
): Controller {
  return defineController({
    name: "kubernetes.AffiliatesController",
    primary: KubernetesSession,
    inputs: {
      members: unread(group(MEMBERS)),
      current: one(ClusterAffiliates),
      cluster: quiet(one(Cluster)),
      nowMs: outside(() => clock.nowMs()),
    },
    output: ClusterAffiliates,
    gather: async (session, reader, { inputs: { cluster } }) => ({
      // The machines of a detached cluster still need their entries.
      present: isDetaching(cluster?.metadata) || discovery.origins.length === 0
        ? undefined
        : await readInputs(MEMBERS, session, reader),
    }),
    plan: (_session, { present, current, nowMs }): Plan<typeof ClusterAffiliates, Affiliates> => {
      const affiliates = present ? recorded(current?.spec.affiliates ?? {}, present, nowMs) : {};
      const left = Object.values(affiliates).find(({ leftMs }) => leftMs > 0);
      if (left === undefined) return { kind: "write", spec: { affiliates } };
      const waiting = KubernetesReason.DiscoveryCleanupPending(left.machine, left.error);
      return {
        kind: "write",
        spec: {},
        action: affiliates,
        waiting,
        retryAfterMs: left.error ? 30_000 : 0,
      };
    },
    act: async (_session, affiliates, { signal }) => ({
      affiliates: await cleaned(affiliates, discovery, signal),
    }),
  });
}

function recorded(
  before: Affiliates,
  { machines, identities, configs }: FactsOf<typeof MEMBERS>,
  nowMs: number,
): Affiliates {
  const after: Affiliates = {};
  const present = new Set(machines.map(({ metadata }) => metadata.id));
  const named = new Map(identities.map(({ metadata, spec }) => [metadata.id, spec.nodeIdentity]));
  for (const [id, affiliate] of Object.entries(before)) {
    // A machine that was wiped and came back has another identity.
    const stays = present.has(affiliate.machine) && (named.get(affiliate.machine) ?? id) === id;
    const leftMs = affiliate.leftMs || (stays ? 0 : nowMs);
    if (leftMs === 0 || nowMs - leftMs < EXPIRY_MS) after[id] = { ...affiliate, leftMs };
  }
  for (const { metadata: { id: machine, version }, spec } of configs) {
    const id = named.get(machine);
    if (
      !id || !present.has(machine) || after[id]?.configVersion === version && after[id].leftMs === 0
    ) continue;
    const documents = parseDocuments(new TextDecoder().decode(spec.data));
    after[id] = create(AffiliateSchema, {
      machine,
      configVersion: version,
      clusterId: configFacts(documents).clusterId ?? "",
      endpoints: discoveryEndpointsOf(documents),
    });
  }
  return after;
}

async function cleaned(
  affiliates: Affiliates,
  discovery: DiscoveryServices,
  signal: AbortSignal,
): Promise<Affiliates> {
  const rest: Affiliates = {};
  const failures = new Map<string, string>();
  for (const [affiliateId, affiliate] of Object.entries(affiliates)) {
    const { clusterId, leftMs } = affiliate;
    if (leftMs === 0) {
      rest[affiliateId] = affiliate;
      continue;
    }
    for (const origin of affiliate.endpoints) {
      if (!discovery.origins.includes(origin) || failures.has(origin)) continue;
      await discovery.remove(origin, { clusterId, affiliateId }, signal).catch((error) =>
        failures.set(origin, `${origin}: ${formatError(error)}`)
      );
    }
    const endpoints = affiliate.endpoints.filter((origin) => failures.has(origin));
    const error = endpoints.map((origin) => failures.get(origin)).join("; ");
    if (endpoints.length > 0) rest[affiliateId] = { ...affiliate, endpoints, error };
  }
  return rest;
}
