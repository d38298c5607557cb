// SPDX-License-Identifier: AGPL-3.0-or-later

import { Badge } from "../parts/badge.tsx";
import { type MachineRow, stateWord } from "./row.ts";

/** Shows the state of a machine, or its current stage while it is changing. */
export function StateBadge({ row: { state, stage } }: { row: MachineRow }) {
  // A machine that is disconnected counts as changing only during a planned reboot.
  const activity = stage === "disconnected" ? "rebooting" : stage;
  return (
    <Badge tone={state}>
      {state === "changing" && stage !== "ready" && activity || stateWord(state)}
    </Badge>
  );
}
