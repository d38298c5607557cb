// SPDX-License-Identifier: AGPL-3.0-or-later

/** Calls the services that resolve names and answer lists, so that a command downloads only what it prints. @module */

import type { DescService } from "@bufbuild/protobuf";
import { CodedError, codeOf, formatError } from "../../lib/base/errors.ts";
import { channelOf } from "../../lib/cosi/remote/client.ts";
import type { State } from "../../lib/cosi/state/state.ts";
import { type Client, createClient } from "../../lib/rpc/client.ts";
import { usageError } from "../usage.ts";

/** Asks the server of a state. An argument that it refuses comes from the command line. */
export async function askServer<S extends DescService, T>(
  state: State,
  service: S,
  ask: (client: Client<S>) => Promise<T>,
): Promise<T> {
  try {
    return await ask(createClient(service, channelOf(state)));
  } catch (error) {
    if (codeOf(error) === "invalidArgument") throw usageError(formatError(error));
    if (codeOf(error) !== "unimplemented") throw error;
    const message = 'The server is older than this client: upgrade it; see "batuta ctl version"';
    throw new CodedError("unimplemented", message, { cause: error });
  }
}

/** A state that sends each distinct read once, for the parts of one answer that read in parallel. */
export function readingOnce(state: State): State {
  const once = <A extends unknown[], T>(
    read: (...args: A) => T,
    keyOf: (...args: A) => unknown,
  ) => {
    const replies = new Map<string, T>();
    return (...args: A): T => {
      const key = JSON.stringify(keyOf(...args));
      const reply = replies.get(key) ?? read(...args);
      replies.set(key, reply);
      return reply;
    };
  };
  return {
    ...state,
    get: once(state.get, ({ namespace, type, id }) => [namespace, type, id]),
    list: once(state.list, ({ namespace, type }, selection) => [namespace, type, selection]),
  };
}
