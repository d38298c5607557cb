// SPDX-License-Identifier: AGPL-3.0-or-later

/** Watches the ready replicas that Kubernetes counts for each Deployment. @module */

import { systemClock } from "../../lib/base/clock.ts";
import { TextLineStream } from "../support/line_stream.ts";
import type { RealWorkloads } from "./cluster.ts";

/** The running watch. */
export interface ReadyReplicas extends AsyncDisposable {
  /** The lowest count of each Deployment so far, by name. */
  readonly fewest: ReadonlyMap<string, number>;
}

/** A watch sees every change, however short. It is opened again when it ends. */
export function watchReadyReplicas({ kubeconfig }: RealWorkloads): ReadyReplicas {
  const [fewest, stop] = [new Map<string, number>(), new AbortController()];
  const files = [`--kubeconfig=${kubeconfig}`, `--cache-dir=${kubeconfig}.cache`];
  const fields = String.raw`{.metadata.name} {.status.readyReplicas}{"\n"}`;
  const watching = (async () => {
    for (; !stop.signal.aborted; await systemClock.sleep(1_000, stop.signal)) {
      const child = new Deno.Command("kubectl", {
        args: [...files, "get", "deployments", "-A", "--watch", `-o=jsonpath=${fields}`],
        stdin: "null",
        stdout: "piped",
        stderr: "null",
        signal: stop.signal,
      }).spawn();
      const text = child.stdout.pipeThrough(new TextDecoderStream());
      for await (const line of text.pipeThrough(new TextLineStream())) {
        const [name = "", ready = ""] = line.split(" ");
        fewest.set(name, Math.min(fewest.get(name) ?? Infinity, Number(ready)));
      }
      await child.status;
    }
  })();
  return { fewest, [Symbol.asyncDispose]: () => (stop.abort(), watching) };
}
