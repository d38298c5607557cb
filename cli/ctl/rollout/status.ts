// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl rollout status`. @module */

import { toJson } from "@bufbuild/protobuf";
import { type ClusterProgress, OperationSchema } from "../../../proto/gen/batuta/progress_pb.ts";
import { writeOutput } from "../../output_write.ts";
import { progressFrames } from "../answers.ts";
import { getCluster } from "../cluster/list.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { firstFrame } from "../live_view.ts";
import { isData, type OutputOptions } from "../output/formats.ts";
import { print } from "../output/print.ts";
import { readTimeout } from "../usage.ts";
import { checkEnding, followRollout } from "./follow.ts";
import { describeSettled, settledGoal } from "./goal.ts";
import { holdsData, renderHolds, renderOperations } from "./render.ts";
import { describeStillDown } from "../plan/downtime.ts";

interface StatusOptions extends ConnectOptions, OutputOptions {
  readonly wait: boolean | undefined;
  readonly timeout: string;
}

function printOnce(cluster: string, progress: ClusterProgress, { output }: OutputOptions): void {
  const { operations, secondsLeft } = progress;
  const data = {
    cluster,
    needsPerson: operations.some(({ needsPerson }) => needsPerson),
    secondsLeft: secondsLeft || null,
    ...progress.holds.length > 0 && { holds: holdsData(progress) },
    operations: operations.map((one) => toJson(OperationSchema, one, { alwaysEmitImplicit: true })),
  };
  const lines = operations.length > 0
    ? renderOperations(progress, false)
    : [describeSettled(cluster, progress)];
  print(
    output,
    data,
    () => [...lines, ...renderHolds(progress)].map((line) => `${line}\n`).join(""),
  );
}

/** Follows the operations of a cluster to their end. Data is printed once, unless `wait` is set. */
export async function runRolloutStatus(
  word: string | undefined,
  options: StatusOptions,
): Promise<void> {
  const goal = settledGoal("all", Date.now() + readTimeout(options.timeout));
  const isText = !isData(options.output);
  await withState(options, async (state, channel) => {
    const [server, cluster] = [{ state, channel }, await getCluster(state, word)];
    if (!(options.wait ?? isText)) {
      return printOnce(cluster, await firstFrame(progressFrames(server, cluster)), options);
    }
    const ending = await followRollout(server, cluster, goal, isText ? undefined : () => {});
    if (!isText) printOnce(cluster, ending.view, options);
    checkEnding(ending, "The rollout", cluster);
    if (isText) {
      const last = describeSettled(cluster, ending.view) +
        await describeStillDown(state, cluster);
      writeOutput([...renderHolds(ending.view), last, ""].join("\n"));
    }
  });
}
