// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl cluster scale` and `batuta ctl machine move`. @module */

import type { MessageInitShape } from "@bufbuild/protobuf";
import { CodedError, codeOf } from "../../../lib/base/errors.ts";
import { sh } from "../../../lib/base/shell.ts";
import { findResource, findResources, selectionOf } from "../../../lib/cosi/typed.ts";
import type { ChangePlan, ScaleOperationSchema } from "../../../proto/gen/batuta/change_set_pb.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { usageError } from "../../usage.ts";
import type { Server } from "../answers.ts";
import type { Confirmation } from "../confirm.ts";
import { withState } from "../connect.ts";
import { resolveMachines, withNamedMachines } from "../machine/name.ts";
import { reviewAndApply, type ReviewOptions } from "../plan/review.ts";
import { readCount, readList, readSelector, readTimeout } from "../usage.ts";
import type { WaitOptions } from "../wait_options.ts";
import { getCluster } from "./list.ts";
import { followProgress } from "./progress.ts";

interface ScaleOptions extends ReviewOptions, WaitOptions {
  readonly controlPlanes?: string;
  readonly workers?: string;
  readonly add?: readonly string[];
  readonly remove?: readonly string[];
  readonly set?: string;
  readonly selector?: string;
}

/** Reviews and applies a scaling. Returns the sets and machines that it leaves alone, if it changes any. */
async function scale(
  { state, channel }: Server,
  value: MessageInitShape<typeof ScaleOperationSchema> & { readonly cluster: string },
  confirmation: Confirmation & { readonly alwaysAsks?: boolean },
  options: ReviewOptions,
): Promise<Set<string> | undefined> {
  const own = selectionOf({ [LABEL_CLUSTER]: value.cluster });
  const all = [
    ...await findResources(state, MachineSet, own),
    ...await findResources(state, MachineSetNode, own),
  ];
  const untouched = new Set(
    all.filter(({ metadata }) => metadata.phase === "running").map(({ metadata }) => metadata.id),
  );
  const onPlan = ({ resources }: ChangePlan) =>
    resources.forEach(({ ref }) => untouched.delete(ref?.id ?? ""));
  try {
    const isApplied = await reviewAndApply(channel, { case: "scale", value }, confirmation, {
      ...options,
      onPlan,
    });
    return isApplied ? untouched : undefined;
  } catch (error) {
    throw await withNamedMachines(state, error);
  }
}

/** Changes the size of machine sets, or adds and removes named machines, and follows the cluster. */
export async function runClusterScale(word: string, options: ScaleOptions): Promise<void> {
  const timeoutMs = readTimeout(options.timeout);
  const { set = "", selector = "" } = options;
  const [add, remove] = [readList(options.add), readList(options.remove)];
  const sizes = {
    ...options.controlPlanes !== undefined &&
      { controlPlanes: readCount("--control-planes", options.controlPlanes, 1) },
    ...options.workers !== undefined && { workers: readCount("--workers", options.workers, 0) },
  };
  if ((sizes.controlPlanes ?? sizes.workers ?? add[0] ?? remove[0]) === undefined) {
    throw usageError("pass --control-planes, --workers, --add or --remove");
  }
  // An unset variable in a script must not widen the choice.
  if (options.set?.trim() === "") throw usageError("--set must not be empty");
  if (options.selector !== undefined) readSelector(selector);
  await withState(options, async (state, channel) => {
    const cluster = await getCluster(state, word);
    const machines = {
      // An Operator of one cluster cannot list free machines, so the server resolves their names.
      add: await resolveMachines(state, add).catch((error) =>
        codeOf(error) === "notFound" ? [...add] : Promise.reject(error)
      ),
      remove: await resolveMachines(state, remove),
    };
    const request = { cluster, set, selector, ...sizes, ...machines };
    const untouched = await scale({ state, channel }, request, {
      question: `Scale cluster ${cluster}?`,
    }, options);
    if (untouched === undefined) return;
    if (!options.wait) {
      return console.log(
        `cluster ${cluster} is scaling; to follow it, run "${sh`batuta ctl cluster status ${cluster}`}"`,
      );
    }
    await followProgress({ state, channel }, cluster, { state: "scaled", untouched }, timeoutMs);
    console.log(`cluster ${cluster} is scaled`);
  });
}

/** Moves workers to another set of their cluster, which is created if it does not exist. */
export async function runMachineMove(
  words: readonly string[],
  options: ReviewOptions & { readonly to: string },
): Promise<void> {
  const [names, set] = [readList(words), options.to.trim()];
  if (names.length === 0 || set === "") {
    throw usageError("name the machines, and a machine set with --to");
  }
  await withState(options, async (state, channel) => {
    const move = await resolveMachines(state, names);
    const node = await findResource(state, MachineSetNode, move[0] ?? "");
    const cluster = node?.metadata.labels[LABEL_CLUSTER];
    if (cluster === undefined) {
      throw new CodedError(
        "failedPrecondition",
        `Cannot move machine "${
          names[0]
        }": it is in no cluster; "batuta ctl cluster scale --add" adds it to one`,
      );
    }
    const question = `Move ${names.join(", ")} to machine set ${set}?`;
    const request = { cluster, set, move, createSet: true };
    if (!await scale({ state, channel }, request, { question, alwaysAsks: true }, options)) return;
    console.log(
      `moved ${
        names.join(", ")
      } to machine set ${set}; to follow the rollout, run "${sh`batuta ctl rollout status ${cluster}`}"`,
    );
  });
}
