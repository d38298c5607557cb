// SPDX-License-Identifier: AGPL-3.0-or-later

/** Subscribes to the server's list of open problems. @module */

import type { Explanation } from "../../../proto/gen/batuta/view_pb.ts";
import type { Topic } from "../connection/live.ts";
import type { Remote } from "../connection/remote.ts";
import { useTopic } from "./topic.ts";
import { onlyCauses } from "../../../resources/reasons/problem_text.ts";

type Problems = Pick<Explanation, "obstacles" | "omitted" | "text">;

const PROBLEMS: Topic<Problems> = {
  name: "problems",
  what: { case: "problems", value: true },
  isKeptWhileSuspended: true,
  begin() {
    let last: Problems = { obstacles: [], omitted: 0, text: "" };
    return {
      take(content) {
        if (content.case !== "explanation") return;
        last = { ...content.value, obstacles: onlyCauses(content.value.obstacles) };
      },
      value: () => last,
    };
  },
};

/** The causes of the open problems, the most urgent first. A hidden tab keeps only this subscription. */
export function useProblems(): Remote<Problems> {
  return useTopic(PROBLEMS);
}
