// SPDX-License-Identifier: AGPL-3.0-or-later

import type { Remote } from "../connection/remote.ts";
import { useTopic } from "./topic.ts";

/** The last lines of a machine's kernel log. */
export function useMachineLog(machine: string, tail: number): Remote<readonly string[]> {
  return useTopic({
    name: `log ${tail} ${machine}`,
    what: { case: "machineLog", value: { machine, tail } },
    begin() {
      let lines: readonly string[] = [];
      return {
        take(content) {
          if (content.case === "lines") lines = lines.concat(content.value.lines).slice(-tail);
        },
        value: () => lines,
      };
    },
  });
}
