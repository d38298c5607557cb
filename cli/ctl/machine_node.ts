// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl machine lock`, `unlock`, `replace` and `wipe`: what is said on a machine's node. @module */

import { systemClock } from "../../base/clock.ts";
import { CodedError } from "../../base/errors.ts";
import type { Resource } from "../../cosi/resource.ts";
import type { State } from "../../cosi/state/state.ts";
import { findResource, findResources, replaceResource, selectionOf } from "../../cosi/typed.ts";
import { MachineSetNode } from "../../resources/cluster/machine_set_node.ts";
import {
  ANNOTATION_MACHINE_LOCKED,
  ANNOTATION_REPLACE,
  ANNOTATION_REPLACES,
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_FROM_CLASS,
  LABEL_MACHINE_SET,
} from "../../resources/labels.ts";
import { MachineStatus } from "../../resources/machine/machine_status.ts";
import { ControllerWait, LABEL_ITEM_ID } from "../../resources/system/controller_wait.ts";
import { type ConnectOptions, withState } from "./connect.ts";
import { resolveMachine } from "./machine_name.ts";
import { rewrite } from "./rewrite.ts";
import { readWait } from "./usage.ts";
import { oneLine } from "../../base/words.ts";

type Node = Resource<typeof MachineSetNode>;

interface LeaveOptions extends ConnectOptions {
  readonly wait: boolean;
  readonly timeout: string;
  readonly with?: string;
  readonly cancel?: boolean;
  readonly yes?: boolean;
}

const POLL_MS = 1_000;

function refusal(verb: string, word: string, why: string): CodedError {
  return new CodedError("failedPrecondition", `Cannot ${verb} machine "${word}": ${why}`);
}

async function getNode(state: State, verb: string, word: string): Promise<Node> {
  const node = await findResource(state, MachineSetNode, await resolveMachine(state, word));
  if (node?.metadata.phase === "running") return node;
  throw refusal(
    verb,
    word,
    node === undefined ? "it is in no cluster" : "it is leaving its cluster",
  );
}

function listSet(state: State, { metadata: { labels } }: Node): Promise<Node[]> {
  const set = selectionOf({ [LABEL_MACHINE_SET]: labels[LABEL_MACHINE_SET] ?? "" });
  return findResources(state, MachineSetNode, set);
}

/** Sets an annotation, or without a value removes it. */
function annotate(
  state: State,
  node: Node,
  name: string,
  value: string | undefined,
): Promise<void> {
  const { [name]: _, ...others } = node.metadata.annotations;
  const annotations = value === undefined ? others : { ...others, [name]: value };
  return replaceResource(state, MachineSetNode, node, { spec: node.spec, annotations });
}

/** Has a machine left as it is, or lets it change again. */
export async function runMachineLock(
  word: string,
  isLocked: boolean,
  options: object,
): Promise<void> {
  await withState(options as ConnectOptions, async (state) => {
    await rewrite(async () => {
      const node = await getNode(state, isLocked ? "lock" : "unlock", word);
      if (isLocked && LABEL_CONTROL_PLANE_ROLE in node.metadata.labels) {
        throw refusal(
          "lock",
          word,
          'it is a control plane; "batuta ctl cluster pause" holds them all',
        );
      }
      await annotate(state, node, ANNOTATION_MACHINE_LOCKED, isLocked ? "" : undefined);
    });
    const effect = "locked: it is not changed, upgraded, repaired or removed";
    console.log(`machine ${word} is ${isLocked ? effect : "unlocked"}`);
  });
}

/** Has another machine take a machine's place, and waits until that one has left. */
export async function runMachineReplace(word: string, parsed: object): Promise<void> {
  const options = parsed as LeaveOptions;
  const untilMs = Date.now() + readWait("--timeout", options.timeout);
  await withState(options, async (state) => {
    if (options.cancel === true) return await rewrite(() => cancelReplacement(state, word));
    const successor = options.with === undefined ? "" : await resolveMachine(state, options.with);
    if (successor !== "" && await findResource(state, MachineStatus, successor) === undefined) {
      throw refusal("replace", word, `machine "${successor}" has not joined`);
    }
    const node = await rewrite(async () => {
      const node = await getNode(state, "replace", word);
      if (ANNOTATION_MACHINE_LOCKED in node.metadata.annotations) {
        throw refusal("replace", word, `it is locked; run "batuta ctl machine unlock ${word}"`);
      }
      if (successor === "" && !(LABEL_FROM_CLASS in node.metadata.labels)) {
        throw refusal("replace", word, "its set has no class; name the new machine by --with");
      }
      await annotate(state, node, ANNOTATION_REPLACE, successor);
      return node;
    });
    console.log(`machine ${word} is being replaced by ${options.with ?? "one of its class"}`);
    if (options.wait) await untilLeft(state, node, word, untilMs);
  });
}

async function cancelReplacement(state: State, word: string): Promise<void> {
  const node = await getNode(state, "keep", word);
  const successor = (await listSet(state, node))
    .find(({ metadata }) => metadata.annotations[ANNOTATION_REPLACES] === node.metadata.id);
  await annotate(state, node, ANNOTATION_REPLACE, undefined);
  console.log(`machine ${word} is not to be replaced`);
  if (successor !== undefined) console.log(`${successor.metadata.id} has joined its set already`);
}

/** Takes a machine out of its cluster, which is the one way to wipe it that etcd is safe with. */
export async function runMachineWipe(word: string, parsed: object): Promise<void> {
  const options = parsed as LeaveOptions;
  const untilMs = Date.now() + readWait("--timeout", options.timeout);
  await withState(options, async (state) => {
    const node = await getNode(state, "wipe", word);
    const { labels } = node.metadata;
    const cluster = `cluster "${labels[LABEL_CLUSTER]}"`;
    const staying = (await listSet(state, node)).filter(({ metadata }) =>
      metadata.phase === "running"
    );
    if (LABEL_CONTROL_PLANE_ROLE in labels && staying.length === 1) {
      throw refusal("wipe", word, `it is the only control plane of ${cluster}; replace it instead`);
    }
    if (options.yes !== true) {
      const effect = `it would be drained, leave ${cluster}, and lose its configuration and /var`;
      throw refusal("wipe", word, `${effect}; add --yes if that is meant`);
    }
    await state.teardown(node.metadata);
    const then = LABEL_FROM_CLASS in labels ? "; its set fills the place from its class" : "";
    console.log(`machine ${word} is to leave ${cluster} and be wiped${then}`);
    if (options.wait) await untilLeft(state, node, word, untilMs);
  });
}

/** Tells what the machine and its set wait for, each reason once. */
async function untilLeft(state: State, node: Node, word: string, untilMs: number): Promise<void> {
  const { id, labels, created } = node.metadata;
  const told = new Set<string>();
  for (;; await systemClock.sleep(POLL_MS)) {
    const present = await findResource(state, MachineSetNode, id);
    // Its set may have taken it again.
    if (present === undefined || present.metadata.created?.seconds !== created?.seconds) {
      return console.log(`machine ${word} has left cluster "${labels[LABEL_CLUSTER]}"`);
    }
    for (const item of [labels[LABEL_MACHINE_SET] ?? "", id]) {
      const waits = await findResources(
        state,
        ControllerWait,
        selectionOf({ [LABEL_ITEM_ID]: item }),
      );
      for (const { spec } of waits) {
        const isOwnWord = spec.state !== "declined" && spec.state !== "acting" &&
          spec.blockers.length === 0;
        if (isOwnWord && !told.has(spec.reason)) console.log(`  ${oneLine(spec.reason)}`);
        told.add(spec.reason);
      }
    }
    if (Date.now() < untilMs) continue;
    throw new CodedError(
      "deadlineExceeded",
      `Machine "${word}" has not left yet; the server goes on, see ` +
        `"batuta ctl cluster status ${labels[LABEL_CLUSTER]}"`,
    );
  }
}
