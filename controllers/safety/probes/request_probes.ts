// SPDX-License-Identifier: AGPL-3.0-or-later

/** The probes that send the requests of health checks with `from: node`. @module */

import { create } from "@bufbuild/protobuf";
import type { Attempt } from "../../../adapters/kubernetes/probe_program.ts";
import { type Probe, ProbeSchema } from "../../../proto/gen/batuta/verification_pb.ts";
import { isObjectCheck, listHealthChecks } from "../evidence/check_syntax.ts";
import { HEALTH_CHECK } from "./results.ts";

/** One probe for each such check in the annotation. `domain` is the cluster's DNS domain. */
export function listRequestProbes(healthChecks: string | undefined, domain: string): Probe[] {
  return listHealthChecks(healthChecks).flatMap((check) => {
    if (isObjectCheck(check) || !check.isFromNode || "url" in check.address) return [];
    const { namespace, service, port, path } = check.address;
    return create(ProbeSchema, {
      kind: "network",
      test: HEALTH_CHECK,
      target: `http://${service}.${namespace}.svc.${domain}.:${port}${path}`,
      healthCheck: check.name,
      status: check.status ?? 0,
    });
  });
}

/** What the pod tries for such a probe, and how a failure is described. */
export function requestOf(
  { target, healthCheck, status }: Probe,
): { readonly attempt: Attempt; readonly problem: string } {
  const [, host = "", port, path = "/"] = /^http:\/\/([^/]+):(\d+)(\/.*)$/.exec(target) ?? [];
  return {
    attempt: { verb: "http", host, port: Number(port), request: { path, status } },
    problem: `health check "${healthCheck}" fails in a pod on this node`,
  };
}
