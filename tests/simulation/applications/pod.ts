// SPDX-License-Identifier: AGPL-3.0-or-later

/** A simulated pod, which behaves as the program in its manifest would. @module */

import {
  asText,
  asTree,
  asTrees,
  readLabels,
  type Tree,
  valueAt,
} from "../../../adapters/kubernetes/objects.ts";
import { NAMESPACE } from "../../support/applications/manifests.ts";
import { SERVER } from "../../support/applications/programs.ts";
import type { Machine } from "../world/machine.ts";

/** From the scheduling of a pod to the start of its container. */
const CREATION_MS = 2_000;

/** Three readiness probes must fail. */
const UNREADY_AFTER_MS = 6_000;

/** The controller of a pod. */
export interface Owner {
  readonly kind: string;
  readonly name: string;
  readonly template: Tree;
  /** The labels that it adds to those of the template. */
  readonly labels: Readonly<Record<string, string>>;
}

/** The things outside a pod that it may need. */
export interface Dependencies {
  readonly hasConfigMap: boolean;
  readonly reachesDatabase: boolean;
  readonly isLeader: boolean;
}

/** One pod, from its creation to its deletion. */
export class Pod {
  readonly owner: Owner;
  readonly name: string;
  readonly uid: string;
  readonly app: string;
  readonly spec: Tree;
  machine: Machine | undefined;
  /** When it stops after its eviction. */
  endsMs: number | undefined;
  /** Its process listens. */
  isListening = false;
  /** A request to it succeeds. */
  answers = false;
  /** Its condition in the API, which lags. */
  isReady = false;
  /** A probe that times out takes longer than one that is refused. */
  unreadyAfterMs = UNREADY_AFTER_MS;
  readonly #createdMs: number;
  readonly #container: Tree;
  #run: { readonly boot: number; readonly sinceMs: number } | undefined;
  #waiting: Tree | undefined = { reason: "ContainerCreating" };
  #transitionMs: number;
  #answeredMs = -Infinity;

  constructor(owner: Owner, name: string, nowMs: number) {
    this.owner = owner;
    this.name = name;
    this.uid = `${name}-${nowMs}`;
    this.app = readLabels(owner.template).app ?? "";
    this.spec = asTree(owner.template.spec);
    this.#container = asTrees(this.spec.containers)[0] ?? {};
    this.#createdMs = this.#transitionMs = nowMs;
  }

  /** Whether its Service sends requests to it. */
  get isEndpoint(): boolean {
    return this.isReady && this.endsMs === undefined;
  }

  env(variable: string): string {
    return asText(asTrees(this.#container.env).find(({ name }) => name === variable)?.value);
  }

  /** A container outlives its kubelet, but only a kubelet that reaches the API starts or reports it. */
  advance(nowMs: number, hasApi: boolean, needs: Dependencies): void {
    const { machine } = this;
    if (machine === undefined) return;
    if (machine.stage !== "running" || machine.boots !== this.#run?.boot) this.#run = undefined;
    const hasKubelet = hasApi && machine.isServing;
    if (hasKubelet && this.#run === undefined) {
      this.#waiting = this.#findStartError(needs);
      if (this.#waiting === undefined) this.#run = { boot: machine.boots, sinceMs: nowMs };
    }
    const startMs = CREATION_MS + 1_000 * Number(this.env("START_SECONDS"));
    this.isListening = this.#run !== undefined && nowMs >= this.#run.sinceMs + startMs;
    this.answers = this.isListening &&
      (this.env("ELECTION") ? needs.isLeader : needs.reachesDatabase);
    if (this.answers) this.#answeredMs = nowMs;
    const passesProbe = nowMs - this.#answeredMs < this.unreadyAfterMs;
    if (hasKubelet) this.#setReady(passesProbe, nowMs);
    else if (hasApi && !machine.components?.isNodeReady) this.#setReady(false, nowMs);
  }

  toObject(): Tree {
    const { name, uid, owner, machine, endsMs } = this;
    return {
      metadata: {
        namespace: NAMESPACE,
        name,
        uid,
        labels: { ...readLabels(owner.template), ...owner.labels },
        creationTimestamp: timestamp(this.#createdMs),
        ...endsMs !== undefined && { deletionTimestamp: timestamp(endsMs) },
        ownerReferences: [{
          kind: owner.kind,
          name: owner.name,
          uid: owner.name,
          controller: true,
        }],
      },
      spec: { ...this.spec, nodeName: machine?.nodeName },
      status: machine === undefined ? UNSCHEDULABLE : this.#readStatus(),
    };
  }

  #findStartError({ hasConfigMap }: Dependencies): Tree | undefined {
    const configMap = valueAt(asTrees(this.#container.envFrom)[0], "configMapRef", "name");
    if (configMap !== undefined && !hasConfigMap) {
      return {
        reason: "CreateContainerConfigError",
        message: `configmap "${configMap}" not found`,
      };
    }
    return String(this.#container.command).includes(SERVER)
      ? undefined
      : { reason: "CrashLoopBackOff" };
  }

  #setReady(isReady: boolean, nowMs: number): void {
    if (isReady !== this.isReady) this.#transitionMs = nowMs;
    this.isReady = isReady;
  }

  #readStatus(): Tree {
    const waiting = this.#waiting;
    const running = { startedAt: timestamp(this.#run?.sinceMs ?? this.#createdMs) };
    return {
      phase: waiting === undefined || waiting.reason === "CrashLoopBackOff" ? "Running" : "Pending",
      conditions: [
        { type: "PodScheduled", status: "True" },
        {
          type: "Ready",
          status: this.isReady ? "True" : "False",
          lastTransitionTime: timestamp(this.#transitionMs),
        },
      ],
      containerStatuses: [{
        name: "main",
        ready: this.isReady,
        restartCount: 0,
        state: waiting ? { waiting } : { running },
      }],
    };
  }
}

const UNSCHEDULABLE: Tree = {
  phase: "Pending",
  conditions: [{
    type: "PodScheduled",
    status: "False",
    reason: "Unschedulable",
    message: "no nodes are available",
  }],
};

function timestamp(ms: number): string {
  return new Date(ms).toISOString();
}
