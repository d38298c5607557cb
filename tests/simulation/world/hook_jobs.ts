// SPDX-License-Identifier: AGPL-3.0-or-later

/** Two hooks, and a Jobs API in which their Jobs take time and have effects. The client is the real one. @module */

import { jobCalls } from "../../../adapters/kubernetes/jobs.ts";
import {
  asText,
  asTree,
  asTrees,
  parseTree,
  type Tree,
  valueAt,
} from "../../../adapters/kubernetes/objects.ts";
import type { RolloutSite } from "./site.ts";

function jobOf(command: string): object {
  return { spec: { template: { spec: { containers: [{ name: "hook", image: command }] } } } };
}

/** The cluster setting. The image of each Job names its effect. */
export const HOOKS = JSON.stringify([
  { name: "noout", scope: "cluster", before: jobOf("set"), after: jobOf("unset") },
  { name: "silence", scope: "machine", before: jobOf("silence"), after: jobOf("expire") },
]);

interface Job {
  readonly object: Tree;
  readonly command: string;
  readonly node: string;
  readonly endsMs: number;
  end?: "Complete" | "Failed";
}

function expiryMsOf({ object, endsMs }: Job): number {
  return endsMs + 1_000 * Number(valueAt(object, "spec", "ttlSecondsAfterFinished") ?? Infinity);
}

/** The Jobs of a cluster, and the state that they change. */
export class HookJobs {
  hasNoout = false;
  readonly silenced = new Set<string>();
  /** The commands of all Jobs that were created. */
  readonly created: string[] = [];
  /** The command whose Jobs fail. */
  failing: string | undefined;
  durationMs = 10_000;
  onCreate: (command: string) => void = () => {};
  /** Called whenever the server reads a Job that has succeeded. */
  onSuccessRead: (command: string) => void = () => {};
  readonly #jobs = new Map<string, Job>();
  readonly #site: RolloutSite;

  /** Takes effect with the next start of the server. */
  constructor(site: RolloutSite) {
    this.#site = site;
    site.onStep.push(() => this.#finishJobs());
    const { wrapPorts } = site;
    site.wrapPorts = (plain) => {
      const ports = wrapPorts(plain);
      const { runJob } = jobCalls({
        call: async (cluster, { method, target, body }) => {
          // This fails if the API or the server is down.
          await ports.kubernetes.listNodes(cluster);
          const reply = this.#answer(method, target, String(body));
          return { status: reply ? 200 : 404, headers: {}, text: JSON.stringify(reply ?? {}) };
        },
      });
      return { ...ports, kubernetes: { ...ports.kubernetes, runJob } };
    };
  }

  /** Whether no effect is left, and no Job except those that have succeeded and will expire. */
  get isClean(): boolean {
    return !this.hasNoout && this.silenced.size === 0 &&
      this.#jobs.values().every((job) => job.end === "Complete" && expiryMsOf(job) < Infinity);
  }

  #answer(method: string | undefined, path: string, body: string): object | undefined {
    if (method === "POST") return this.#create(parseTree(body));
    const name = /\/jobs\/([^?]+)/.exec(path)?.[1] ?? "";
    const job = this.#jobs.get(name);
    if (job === undefined) return undefined;
    if (method === "DELETE") {
      if (!job.end && job.command !== "check") {
        this.#site.world.violate("intent", `the running Job ${name} is deleted`);
      }
      this.#jobs.delete(name);
    }
    if (job.end === "Complete") this.onSuccessRead(job.command);
    return {
      ...job.object,
      status: { conditions: job.end && [{ type: job.end, status: "True" }] },
    };
  }

  #create(object: Tree): Tree {
    const { world } = this.#site;
    const [container] = asTrees(valueAt(object, "spec", "template", "spec", "containers"));
    const command = asText(container?.image);
    const node = asText(asTrees(container?.env).find(({ name }) => name === "BATUTA_NODE")?.value);
    const endsMs = world.nowMs + this.durationMs;
    this.#jobs.set(asText(asTree(object.metadata).name), { object, command, node, endsMs });
    this.created.push(command);
    world.note(`JOB ${command} ${node}`);
    this.onCreate(command);
    return object;
  }

  #finishJobs(): void {
    for (const [name, job] of this.#jobs) {
      if (this.#site.world.nowMs >= expiryMsOf(job)) this.#jobs.delete(name);
      if (job.end !== undefined || this.#site.world.nowMs < job.endsMs) continue;
      const { command, node } = job;
      const fails = command === "check" ? this.#site.world.isJobFailing : command === this.failing;
      job.end = fails ? "Failed" : "Complete";
      if (job.end === "Failed") continue;
      if (command === "silence") this.silenced.add(node);
      else if (command === "expire") this.silenced.delete(node);
      else if (command !== "check") this.hasNoout = command === "set";
    }
  }
}
