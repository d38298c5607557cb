// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * `batuta ctl delete`: marks resources for removal and waits until they are gone.
 *
 * @module
 */

import { systemClock } from "../../../lib/base/clock.ts";
import { CodedError, codeOf, formatError } from "../../../lib/base/errors.ts";
import { sh } from "../../../lib/base/shell.ts";
import { instantMs, type Ref } from "../../../lib/cosi/resource.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { findRaw } from "../../../lib/cosi/typed.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { Link } from "../../../resources/link/link.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import type { ChangePlan } from "../../../proto/gen/batuta/change_set_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import type { Channel } from "../../../lib/rpc/channel.ts";
import {
  checkNotDeclined,
  confirm,
  type ConfirmOptions,
  showBeforeQuestion,
  willAsk,
} from "../confirm.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import {
  applyChanges,
  deleteChange,
  planChanges,
  refusalOf,
  warnOfOwners,
} from "../plan/change_set.ts";
import { untilInterrupted } from "../signal.ts";
import { resolveResources } from "./type_names.ts";
import { readSelector, readTimeout } from "../usage.ts";
import { usageError } from "../../usage.ts";
import { readHostNames } from "../machine/name.ts";
import { acrossRestarts, withTimeout } from "../live_view.ts";
import type { WaitOptions } from "../wait_options.ts";
import { type DryRunOptions, planDryRun, printDryRun } from "../plan/dry_run.ts";

/** Options of `delete`. */
interface DeleteOptions extends ConnectOptions, ConfirmOptions, DryRunOptions, WaitOptions {
  readonly namespace?: string;
  readonly selector?: string;
}

/** The delay before the command prints the finalizers that block a deletion. */
const EXPLAIN_AFTER_MS = 2000;
const RETRY_MS = 1_000;
/** The number of concurrent deletions. */
const PARALLEL = 8;

/** The types whose deletion can take machines out of a cluster. */
const ERASING = [Cluster, MachineSet, MachineSetNode, Link, Machine];

/** The number of IDs that the confirmation names. */
const MAX_NAMES = 10;

/** Removes resources by ID or by selector. */
export async function runDelete(
  word: string,
  ids: readonly string[],
  options: DeleteOptions,
): Promise<void> {
  const { selector } = options;
  if ((selector === undefined) === (ids.length === 0)) {
    throw usageError("delete needs either IDs or a selector");
  }
  const query = selector === undefined ? undefined : readSelector(selector);
  const timeoutMs = readTimeout(options.timeout);
  await withState(options, async (state, channel) => {
    const definition = await resolveResources(state, word, ids, options.namespace);
    const { namespace } = definition;
    const kind = { namespace, type: definition.type };
    const found = query === undefined
      ? definition.ids
      : (await state.list(kind, { labelQueries: [query] })).map(({ metadata }) => metadata.id);
    const refs = found.map((id) => ({ ...kind, id }));
    await warnOfOwners(channel, refs.map(deleteChange));
    if (options.dryRun) {
      if (query === undefined) await Promise.all(refs.map((ref) => state.get(ref)));
      if (refs.length === 0) return printDryRun("delete nothing");
      const names = found.map((await readHostNames(state, found)).withUuid);
      return await planDryRun(
        channel,
        refs.map(deleteChange),
        `delete ${definition.displayType}`,
        names,
      );
    }
    checkNotDeclined(options);
    const asks = willAsk(options) && refs.length > 0;
    // A plan ignores a missing resource, but a typo should fail before the question.
    if (asks && refs.length <= MAX_NAMES) await Promise.all(refs.map((ref) => state.get(ref)));
    const ask = async (): Promise<void> => {
      const names = (await readHostNames(state, found)).inText(
        found.slice(0, MAX_NAMES).join(", "),
      );
      const more = found.length > MAX_NAMES ? ` and ${found.length - MAX_NAMES} more` : "";
      await confirm({
        question: `Delete ${definition.displayType} ${names}${more}?`,
        name: kind.type !== Cluster.type
          ? undefined
          : found.length > 1
          ? `${found.length} clusters`
          : found[0],
      }, options);
    };
    const begun = asks ? await beginAsPlanned(state, channel, refs, ask) : undefined;
    await untilInterrupted((signal) =>
      removeAll(state, refs, { wait: options.wait, timeoutMs, begun }, signal)
    );
  });
}

/** When each resource was created, for deletions that have begun. A class may create it again. */
type Begun = ReadonlyMap<Ref, number>;

/**
 * Shows the plan, and asks. Deletions that can wipe machines then begin with its fingerprint, because
 * a machine set or a cluster can gain machines until the write.
 */
async function beginAsPlanned(
  state: State,
  channel: Channel,
  refs: readonly Ref[],
  ask: () => Promise<void>,
): Promise<Begun | undefined> {
  const { listLosses, whileOutdated } = await import("../plan/consent.ts");
  const isErasing = ERASING.some(({ type }) => type === refs[0]?.type);
  let agreed: ReadonlySet<string> | undefined;
  return await whileOutdated(async () => {
    for (;;) {
      const plan = await planDeletions(channel, refs);
      const losses = new Set(plan ? listLosses(plan) : []);
      if (!agreed?.isSupersetOf(losses)) {
        if (plan) await showEffects(plan);
        agreed = losses;
        await ask();
        continue;
      }
      if (!plan || !isErasing) return undefined;
      const begun = new Map<Ref, number>();
      for (const ref of refs) begun.set(ref, await readCreatedMs(state, ref));
      const { fingerprint } = plan;
      await applyChanges(channel, refs.map(deleteChange), { force: true, fingerprint });
      return begun;
    }
  });
}

function planDeletions(channel: Channel, refs: readonly Ref[]): Promise<ChangePlan | void> {
  return planChanges(channel, refs.map(deleteChange)).catch((error) => {
    if (codeOf(error) === undefined) throw error;
    console.error(`batuta: the effects are unknown: ${formatError(error)}`);
  });
}

/** Prints the server's plan. A predicted problem is only a warning here, because it stops no deletion. */
async function showEffects(plan: ChangePlan): Promise<void> {
  const { formatEffects } = await import("../plan/print.ts");
  if (plan.resources.every(({ outcome }) => outcome === "refused")) throw refusalOf(plan);
  const problems = plan.preview?.problems.map(({ text }) => `Warning: ${text}`) ?? [];
  for (const text of [formatEffects(plan), ...problems]) {
    if (text !== "") showBeforeQuestion(text, {});
  }
}

async function removeAll(
  state: State,
  refs: readonly Ref[],
  { wait, timeoutMs, begun }: { wait: boolean; timeoutMs: number; begun: Begun | undefined },
  interrupt: AbortSignal,
): Promise<void> {
  const queue = [...refs];
  const open = new Set(refs);
  const work = async (signal: AbortSignal): Promise<void> => {
    for (let ref; !signal.aborted && (ref = queue.shift());) {
      if (!begun) await (wait ? removeOne(state, ref, signal) : state.teardown(ref));
      else if (wait) await untilGone(state, ref, begun.get(ref) ?? 0, signal);
      if (signal.aborted) return;
      open.delete(ref);
      console.log(`${ref.type}/${ref.id} ${wait ? "removed" : "marked for removal"}`);
    }
  };
  try {
    await withTimeout(wait ? timeoutMs : Infinity, "The deletion", (timeout) => {
      const signal = AbortSignal.any([interrupt, timeout]);
      return Promise.all(Array.from({ length: PARALLEL }, () => work(signal)));
    });
  } catch (error) {
    // The server continues only the deletions that have started.
    for (const ref of !begun && codeOf(error) === "deadlineExceeded" ? open : []) {
      await state.teardown(ref).catch((cause) => {
        if (codeOf(cause) !== "notFound") throw cause;
      });
    }
    throw error;
  }
}

/** 0 for a resource that is gone. */
function readCreatedMs(state: State, ref: Ref): Promise<number> {
  return state.get(ref).then(({ metadata }) => instantMs(metadata.created), (error) => {
    if (codeOf(error) === "notFound") return 0;
    throw error;
  });
}

/** Waits for a deletion that has begun. Deleting again could hit a new resource of the same ID. */
async function untilGone(
  state: State,
  ref: Ref,
  createdMs: number,
  signal: AbortSignal,
): Promise<void> {
  const timer = setTimeout(() => void explainDelay(state, ref), EXPLAIN_AFTER_MS);
  const reader = acrossRestarts(state, Infinity, signal);
  try {
    for (; !signal.aborted; await systemClock.sleep(RETRY_MS, signal)) {
      const metadata = (await findRaw(reader, ref))?.metadata;
      if (metadata === undefined || instantMs(metadata.created) !== createdMs) return;
      if (metadata.type === MachineSetNode.type && metadata.phase === "running") {
        throw new CodedError("aborted", `The deletion of ${ref.type}/${ref.id} was canceled`);
      }
    }
  } finally {
    clearTimeout(timer);
  }
}

/** Removes a resource, and prints its finalizers if that takes long. */
export async function removeOne(state: State, ref: Ref, signal: AbortSignal): Promise<void> {
  const timer = setTimeout(() => void explainDelay(state, ref), EXPLAIN_AFTER_MS);
  const createdMs = (reader: State): Promise<number> =>
    reader.get(ref).then(({ metadata }) => instantMs(metadata.created), (error) => {
      // Some resources can be deleted but not read.
      if (reader === state || codeOf(error) === "notFound") return 0;
      throw error;
    });
  try {
    const before = await createdMs(state);
    for (;; await systemClock.sleep(RETRY_MS, signal)) {
      try {
        return await state.teardownAndDestroy(ref, { signal });
      } catch (error) {
        if (codeOf(error) !== "unavailable" || before === 0 || signal.aborted) throw error;
      }
      // The server has restarted. A machine class may have created the resource again since.
      if (await createdMs(acrossRestarts(state, Infinity, signal)) !== before) return;
    }
  } finally {
    clearTimeout(timer);
  }
}

async function explainDelay(state: State, ref: Ref): Promise<void> {
  try {
    const { metadata } = await state.get(ref);
    console.error(
      `${ref.type}/${ref.id} waits for ${metadata.finalizers.join(", ") || "the server"}; ` +
        `"${sh`batuta ctl explain ${ref.type} ${ref.id}`}" says why`,
    );
  } catch (error) {
    // Either the resource is gone, or the deletion reports the error itself.
    if (codeOf(error) === undefined) throw error;
  }
}
