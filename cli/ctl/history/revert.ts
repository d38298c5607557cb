// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl rollout undo change/NUMBER`: undoes a change by writing the previous content of its resource. @module */

import type { ChangePlan } from "../../../proto/gen/batuta/change_set_pb.ts";
import { HistoryService } from "../../../proto/gen/batuta/history_pb.ts";
import { ConfigSecret } from "../../../resources/config/config_secret.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { createClient } from "../../../lib/rpc/client.ts";
import { writeOutput } from "../../output_write.ts";
import { usageError } from "../../usage.ts";
import { withState } from "../connect.ts";
import { readHostNames } from "../machine/name.ts";
import { subjectsOf } from "../rollout/subjects.ts";
import { reviewAndApply, type ReviewOptions } from "../plan/review.ts";
import { shortNameOf } from "../../../resources/text/type_names.ts";
import { revertSecretChange } from "../secret/write.ts";
import { readChangeNumber, shownIdOf } from "./history.ts";

/** Reverts the change with this number. */
export async function runRevert(word: string, options: ReviewOptions): Promise<void> {
  const number = readChangeNumber(word, undefined);
  if (number === undefined) {
    throw usageError(`pass the number of a change from "batuta ctl history": got "${word}"`);
  }
  await withState(options, async (state, channel) => {
    const change = await createClient(HistoryService, channel).readChange({ number });
    if (change.type === ConfigSecret.type) {
      return await revertSecretChange(channel, change, options);
    }
    const { before, after } = change;
    subjectsOf(state).clusters.add(change.cluster);
    subjectsOf(state).addLabels(after?.labels);
    const title = `${shortNameOf(change)}/${
      shownIdOf(change, await readHostNames(state, [change.id]))
    }`;
    const onPlan = ({ resources }: ChangePlan): void =>
      writeOutput(
        `# revert of change ${number}: ${title} ${change.verb}\n` +
          resources.map(({ diff }) => diff).join(""),
        () => {},
      );
    const confirmation = {
      question: before === undefined ? `Delete ${title}?` : `Revert ${title}?`,
      name: before === undefined && change.type === Cluster.type ? change.id : undefined,
      alwaysAsks: true,
      needsConsent: true,
    };
    if (
      await reviewAndApply(
        channel,
        { case: "revert", value: { change: number } },
        confirmation,
        { ...options, onPlan },
      )
    ) {
      console.log(`change ${number} of ${title} reverted`);
    }
  });
}
