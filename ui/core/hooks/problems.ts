// SPDX-License-Identifier: AGPL-3.0-or-later

/** Subscribes to the server's list of open problems. @module */

import type { Explanation } from "../../../proto/gen/batuta/view_pb.ts";
import type { Topic } from "../connection/live.ts";
import type { Remote } from "../connection/remote.ts";
import { useTopic } from "./topic.ts";

type Problems = Pick<Explanation, "obstacles" | "omitted" | "text">;

const PROBLEMS: Topic<Problems> = {
  name: "problems",
  what: { case: "problems", value: true },
  isKeptWhileSuspended: true,
  begin() {
    let last: Problems = { obstacles: [], omitted: 0, text: "" };
    return {
      take: (content) => void (last = content.case === "explanation" ? content.value : last),
      value: () => last,
    };
  },
};

/** The open problems, the most urgent first. This is the only subscription a hidden tab keeps. */
export function useProblems(): Remote<Problems> {
  return useTopic(PROBLEMS);
}
