// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl source plan`. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { createClient } from "../../../lib/rpc/client.ts";
import { GitSourceService } from "../../../proto/gen/batuta/git_source_pb.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import type { OutputOptions } from "../output/formats.ts";
import { reportDiff } from "../plan/diff.ts";
import { readWorkTree } from "./work_tree.ts";

interface PlanOptions extends ConnectOptions, OutputOptions {
  readonly ref?: string;
  readonly dir?: string;
}

/** Prints what the sync of a branch or a work tree would do, with the exit codes of `diff`. */
export function runPlan(name: string, options: PlanOptions): Promise<void> {
  const { ref = "", dir, output } = options;
  return reportDiff(async () => {
    const files = dir === undefined ? [] : readWorkTree(dir);
    const { plan, commit, order } = await withState(
      options,
      (_, channel) => createClient(GitSourceService, channel).planRevision({ name, ref, files }),
    );
    if (plan === undefined) throw new CodedError("internal", "The server's reply has no plan");
    return { ...plan, revision: { source: name, commit, order } };
  }, output);
}
