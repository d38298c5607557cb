// SPDX-License-Identifier: AGPL-3.0-or-later

/** The goal of an operation that ends with its cluster. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { oneLine } from "../../../lib/base/words.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { findResource } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";

/** Throws once the cluster is being deleted. `say` prints a line unless it equals the previous one. */
export function whileRunning<T>(
  cluster: string,
  look: (state: State, say: (line: string) => void) => Promise<T>,
): (state: State) => Promise<T> {
  let said = "";
  const say = (line: string): void => {
    if (line !== said) console.log(oneLine(said = line));
  };
  return async (state) => {
    if ((await findResource(state, Cluster, cluster))?.metadata.phase !== "running") {
      throw new CodedError("notFound", `Cluster "${cluster}" is being removed`);
    }
    return await look(state, say);
  };
}
