// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs changes one after the other on one cluster, and prints the result and the cost of each. @module */

import { ok } from "node:assert/strict";
import { loadavg } from "node:os";
import { formatError } from "../../lib/base/errors.ts";
import { describeRequests, type Requests } from "../support/applications/requests.ts";
import { inThisPart } from "../support/parts.ts";
import type { RealCluster, RealWorkloads } from "./cluster.ts";

/** One change. */
export interface Step<Cluster = RealCluster> {
  readonly name: string;
  /** `undo` runs at the end of the step, also after a failure. */
  run(cluster: Cluster, undo: AsyncDisposableStack): Promise<void>;
}

/** `BATUTA_CHANGES` selects steps with a regular expression. */
export async function runSteps<Cluster extends RealWorkloads & Partial<Pick<RealCluster, "ctl">>>(
  t: Deno.TestContext,
  cluster: Cluster,
  steps: readonly Step<Cluster>[],
): Promise<void> {
  const selected = new RegExp(Deno.env.get("BATUTA_CHANGES") ?? "");
  for (const { name, run } of inThisPart(steps).filter(({ name }) => selected.test(name))) {
    await t.step(name, async () => {
      await using undo = new AsyncDisposableStack();
      cluster.applications.requests.collect();
      await run(cluster, undo).catch(async (error) => {
        const { ctl } = cluster;
        console.log(formatError(error), ctl === undefined ? "" : await explain({ ctl }));
        console.log(
          await cluster.kubectl(["get", "nodes,pods", "-A", "-o=wide"]).catch(formatError),
        );
        report(cluster, "the step has failed");
        throw error;
      });
    });
  }
}

/** The server's diagnosis. */
export function explain({ ctl }: Pick<RealCluster, "ctl">): Promise<string> {
  return ctl(["explain", "cluster", "lab"]).catch(formatError);
}

/** Prints a result with the requests since the last one, and returns these. */
export function report({ applications }: RealWorkloads, result: string): Requests {
  const requests = applications.requests.collect();
  console.log(`${result}; ${describeRequests(requests)}; load average ${loadavg()[0]?.toFixed(0)}`);
  return requests;
}

/** No verdict may rest on a client that has sent nothing. */
export function requireRequests({ counts }: Requests): void {
  for (const { name, requests } of counts) ok(requests > 0, `${name} got no request`);
}
