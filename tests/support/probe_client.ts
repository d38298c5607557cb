// SPDX-License-Identifier: AGPL-3.0-or-later

/** The real client of the probes, for an emulated API without a network. @module */

import type { KubernetesCaller } from "../../adapters/kubernetes/caller.ts";
import { type JobCalls, jobCalls } from "../../adapters/kubernetes/jobs.ts";
import {
  type NetworkProbeCalls,
  networkProbeCalls,
} from "../../adapters/kubernetes/network_probe.ts";
import { type ProbePodCalls, probePodCalls } from "../../adapters/kubernetes/probe_pod.ts";
import type { KubernetesTarget } from "../../adapters/kubernetes/target.ts";
import type { BarePodTable } from "../../lab/kubernetes/bare_pods.ts";
import type { ObjectTable } from "../../lab/kubernetes/objects.ts";

/** @param connect Throws if the API does not answer. */
export function probeClientOf(
  pods: BarePodTable,
  connect: (target: KubernetesTarget) => void,
  objects?: ObjectTable,
): ProbePodCalls & NetworkProbeCalls & JobCalls {
  const call: KubernetesCaller["call"] = (target, { method, target: url, body }) =>
    Promise.try(() => {
      connect(target);
      const { pathname: path, searchParams: query } = new URL(url, "https://kubernetes");
      if (path.startsWith("/api/v1/nodes/")) {
        const host = pods.network.hostOf({ spec: { nodeName: path.split("/").at(-1) } });
        const addresses = [{ type: "InternalIP", address: host?.address }];
        return { status: 200, text: JSON.stringify({ status: { addresses } }) };
      }
      const reply = pods.answer(
        { method, path, query, body: String(body), user: undefined },
        objects,
      );
      const { status = 404, execError } = reply ?? {};
      return execError ? { status: 500, text: execError } : { status, text: String(reply?.body) };
    });
  return {
    ...probePodCalls({ call }),
    ...jobCalls({ call }),
    ...networkProbeCalls({ call }, async (target, { namespace, pod, command }) => {
      const query = new URLSearchParams(command.map((word) => ["command", word]));
      const url = `/api/v1/namespaces/${namespace}/pods/${pod}/exec?${query}`;
      const { status, text } = await call(target, { method: "GET", target: url });
      return status === 101 ? { output: text, error: "" } : { output: "", error: text };
    }),
    usesNodePorts: () => Promise.resolve(true),
  };
}
