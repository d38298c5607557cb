// SPDX-License-Identifier: AGPL-3.0-or-later

/** Follows a long-running operation on a cluster and prints its progress. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import type { LiveView, ResourceType } from "../../../lib/cosi/resource.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { selectionOf } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { ControllerWait, LABEL_ITEM_ID } from "../../../resources/system/controller_wait.ts";
import { followTypes } from "../live_view.ts";
import { oneLine } from "../../../lib/base/words.ts";

const AWAY = "batuta: the server is unreachable; waiting for it";

/**
 * Calls `look` after each resource change until it returns a result. `say` prints a line unless it
 * equals the previous line.
 */
export async function followCluster<T>(
  state: State,
  cluster: string,
  types: readonly ResourceType[],
  look: (view: LiveView, say: (line: string) => void) => T | undefined,
  signal?: AbortSignal,
): Promise<T> {
  const stop = new AbortController();
  signal?.addEventListener("abort", () => stop.abort());
  const { promise, resolve, reject } = Promise.withResolvers<T>();
  let said = "";
  const say = (line: string): void => {
    if (line !== said) console.log(oneLine(line));
    said = line;
  };
  // Without this, the last step would seem to go on while nothing happens.
  const sayAway = (): void => {
    if (said !== AWAY) console.error(AWAY);
    said = AWAY;
  };
  followTypes(
    state,
    [
      [Cluster],
      [ControllerWait, selectionOf({ [LABEL_ITEM_ID]: cluster })],
      ...types.map((type) => [type, selectionOf({ [LABEL_CLUSTER]: cluster })] as const),
    ],
    (view) => {
      if (view(Cluster).get(cluster)?.metadata.phase !== "running") {
        return reject(new CodedError("notFound", `Cluster "${cluster}" is being removed`));
      }
      const result = look(view, say);
      if (result !== undefined) resolve(result);
    },
    stop.signal,
    sayAway,
  ).catch(reject);
  return await promise.finally(() => stop.abort());
}
