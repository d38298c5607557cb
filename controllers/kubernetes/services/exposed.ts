// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Assigns a hostname to each exposed Service port. In a conflict the existing assignment wins.
 *
 * @module
 */

import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { many, quiet } from "../../../lib/cosi/inputs.ts";
import type { Desired, PlanMany } from "../../../lib/cosi/plan.ts";
import { ExposedService, KubernetesServices } from "../../../resources/kubernetes/services.ts";
import { LABEL_CLUSTER, LABEL_SERVICE_ALIAS } from "../../../resources/labels.ts";
import { parseRequestedPorts, type RequestedPort } from "./requested_ports.ts";

export function exposedServicesController({ workloadOrigin }: {
  /** The scheme, domain and port of the workload proxy; absent if it is disabled. */
  readonly workloadOrigin: string | undefined;
}): Controller {
  return defineController({
    name: "kubernetes.ExposedServicesController",
    primary: KubernetesServices,
    inputs: { current: quiet(many(ExposedService, LABEL_CLUSTER)) },
    outputs: ExposedService,
    primaryLabel: LABEL_CLUSTER,
    // Hostnames are unique across all clusters.
    concurrency: 1,
    gather: async ({ metadata: { id }, spec }, reader) => {
      const requested = spec.services.flatMap((service) => parseRequestedPorts(id, service));
      const foreign = new Set<string>();
      for (const { alias } of requested) {
        const holders = await reader.list(ExposedService, {
          labels: { [LABEL_SERVICE_ALIAS]: alias },
        });
        if (holders.some(({ metadata }) => metadata.labels[LABEL_CLUSTER] !== id)) {
          foreign.add(alias);
        }
      }
      return { requested, foreign };
    },
    plan: (_services, { requested, foreign, current }) => {
      const held = new Set(
        current.map(({ metadata, spec }) =>
          `${metadata.id} ${metadata.labels[LABEL_SERVICE_ALIAS]} ${spec.port}`
        ),
      );
      const rankOf = ({ id, alias, port }: RequestedPort) =>
        held.has(`${id} ${alias} ${port}`) ? 0 : 1;
      return grant(requested.toSorted((a, b) => rankOf(a) - rankOf(b)), foreign, workloadOrigin);
    },
  });
}

function grant(
  requested: readonly RequestedPort[],
  foreign: ReadonlySet<string>,
  origin: string | undefined,
): PlanMany<typeof ExposedService> {
  const outputs = new Map<string, Desired<typeof ExposedService>>();
  const holders = new Map<string | number, string>(
    [...foreign].map((alias) => [alias, "another cluster"]),
  );
  const taken = (what: string, key: string | number) =>
    holders.has(key) ? `the ${what} ${key} is taken by ${holders.get(key)}` : "";
  for (const { id, alias, ...spec } of requested) {
    const error = spec.error || taken("prefix", alias) || taken("host port", spec.port);
    if (error !== "" || origin === undefined) {
      outputs.set(id, {
        spec: { ...spec, error: error || "the server has no workloadProxy.domain" },
      });
      continue;
    }
    holders.set(alias, id).set(spec.port, id);
    outputs.set(id, {
      labels: { [LABEL_SERVICE_ALIAS]: alias },
      spec: { ...spec, url: origin.replace("://", `://${alias}.`) },
    });
  }
  return { kind: "write", outputs, ...(foreign.size > 0 && { retryAfterMs: 30_000 }) };
}
