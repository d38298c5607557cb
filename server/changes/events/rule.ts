// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A rule derives events from the change of one resource. Controllers write only while the server
 * runs, so no transition is seen twice.
 *
 * @module
 */

import type { Resource, ResourceType } from "../../../lib/cosi/resource.ts";
import type { RawResource } from "../../../lib/cosi/state/raw_resource.ts";
import { decoded, type StateView } from "../../../lib/cosi/typed.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import type { Draft, Wording } from "./draft.ts";

/** A write of one resource. It has no `before` if it creates it, and no `after` if it deletes it. */
export interface Transition<R = RawResource> {
  readonly before: R | undefined;
  readonly after: R | undefined;
  readonly timeMs: number;
}

/** The state shortly after a transition. */
export interface Surroundings extends Pick<Wording, "rows"> {
  readonly state: StateView;
}

/** The events of one resource type. */
export interface Rule {
  readonly type: ResourceType;
  derive(transition: Transition, surroundings: Surroundings): Draft[];
}

/** An event without the fields that follow from its resource. */
export type Sentence = Omit<Draft, "cluster" | "timeMs"> & { readonly timeMs?: number };

/**
 * Defines the events of a resource type.
 *
 * @param subject What the ID of a resource names. With "inCluster", its label names the cluster.
 */
export function rule<T extends ResourceType>(
  type: T,
  subject: "machine" | "cluster" | "inCluster" | "server",
  describe: (
    change: Transition<Resource<T>> & { readonly id: string; readonly state: StateView },
  ) => readonly (Sentence | false | undefined)[],
): Rule {
  return {
    type,
    derive({ timeMs, ...versions }, { state, rows }) {
      const [before, after] = [versions.before, versions.after].map((raw) =>
        raw && decoded(type, raw)
      );
      const { id = "", labels = {} } = (after ?? before)?.metadata ?? {};
      const about = subject === "machine"
        ? { machine: id, cluster: labels[LABEL_CLUSTER] ?? rows.get(id)?.cluster ?? "" }
        : { cluster: { cluster: id, inCluster: labels[LABEL_CLUSTER] ?? "", server: "" }[subject] };
      return describe({ before, after, timeMs, id, state })
        .flatMap((sentence) => sentence ? { timeMs, ...about, ...sentence } : []);
    },
  };
}

/** Creates a sentence. */
export function say(
  kind: Draft["kind"],
  reason: string,
  text: string,
  more: Partial<Draft> = {},
): Sentence {
  return { kind, reason, text, ...more };
}
