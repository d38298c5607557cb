// SPDX-License-Identifier: AGPL-3.0-or-later

/** Hooks that subscribe to the view service. @module */

import { useMemo } from "react";
import type { Update } from "../../../proto/gen/batuta/view_pb.ts";
import type { Topic } from "../connection/live.ts";
import { LOADING, type Remote } from "../connection/remote.ts";
import { createCell } from "../connection/store.ts";
import { useHost, useStore } from "./host.ts";

/** Subscribes to a topic while mounted. Without a topic, the result is ready and has no value. */
export function useTopic<T>(topic: Topic<T> | undefined): Remote<T> {
  const { live } = useHost();
  return useStore(useMemo(
    () => topic ? live.watch(topic) : createCell<Remote<T>>({ ...LOADING, status: "ready" }),
    [live, topic?.name],
  ));
}

/** Subscribes to an answer that each update replaces. */
export function useAnswer<T>(
  what: Topic<T>["what"] | undefined,
  read: (content: Update["content"]) => T | undefined,
): Remote<T> {
  return useTopic(
    what && {
      name: JSON.stringify(what),
      what,
      begin() {
        let last: T | undefined;
        // The cast is safe: the value of a `Remote` may be absent.
        return { take: (content) => void (last = read(content) ?? last), value: () => last as T };
      },
    },
  );
}
