// SPDX-License-Identifier: AGPL-3.0-or-later

/** A notation for the machines of a set, and a state without controllers, for tests. @module */

import { refOf, type Resource, type ResourceType } from "../../../lib/cosi/resource.ts";
import { fakeResource, type MetadataInit, type SpecInit } from "../../../lib/cosi/testing.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import {
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_FROM_CLASS,
} from "../../../resources/labels.ts";
import type { SetMember } from "./members.ts";
import { createState } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import { decoded, draftOf, peekResource, selectionOf } from "../../../lib/cosi/typed.ts";
import type { Reader } from "../../../lib/cosi/reader.ts";

/** The prefix of the annotations that the notation abbreviates. */
export const PREFIX = "batuta.altlinux.org/";

/** A set of cluster `c`, without a class if it has no size. The ID `planes` is the control plane. */
export function fakeSet(size?: number, id = "workers"): Resource<typeof MachineSet> {
  const count = size === Infinity ? { allocationType: 1 } : { machineCount: size ?? 0 };
  const spec = size === undefined ? {} : { machineAllocation: { name: "class", ...count } };
  const role = id === "planes" && { [LABEL_CONTROL_PLANE_ROLE]: "" };
  return fakeResource(MachineSet, id, spec, { labels: { [LABEL_CLUSTER]: "c", ...role } });
}

/**
 * `a` stays, `a-` is removed, `a>` leaves; `!` is off, `?` is unhealthy, `+` is not in etcd yet;
 * `~` is ready but has not passed the health gate, `*` is not ready but serves the API;
 * `^` is ready but serves none, `#` is locked. Annotations follow, as in `a,replace=b`.
 */
export function fakeMembers(words: string, isFromClass = true): SetMember[] {
  return words.split(" ").filter(Boolean).map((text) => {
    const [word = "", ...pairs] = text.split(",");
    const id = word.charAt(0);
    const membership = word.includes("-") ? "removed" : word.includes(">") ? "leaving" : "staying";
    return {
      id,
      node: fakeResource(MachineSetNode, id, {}, {
        phase: membership === "staying" ? "running" : "tearingDown",
        labels: { [LABEL_CLUSTER]: "c", ...isFromClass && { [LABEL_FROM_CLASS]: "" } },
        annotations: Object.fromEntries(pairs.map((pair) => `${PREFIX}${pair}=`.split("="))),
      }),
      membership,
      isConnected: !word.includes("!"),
      isReady: !/[!?+*]/.test(word),
      healthGateReason: word.includes("~") ? "kube-apiserver has not started" : "",
      ...(word.includes("*") ? { servesApi: true } : {}),
      ...(word.includes("^") ? { servesApi: false } : {}),
      isLocked: word.includes("#"),
      etcd: word.includes("+") ? "none" : /[!?]/.test(word) ? "unhealthy" : "healthy",
    };
  });
}

/** A state in memory, with synchronous writes. */
export function fakeState() {
  const state = createState({ store: openMemoryStore() }, []);
  const reader: Reader<ResourceType> = {
    find: (type, id) => Promise.resolve(peekResource(state, type, id)),
    get: async (type, id) => decoded(type, await state.get(refOf(type, id))),
    list: async (type, { labels = {}, terms } = {}) =>
      (await state.list(type, selectionOf(labels, terms))).map((raw) => decoded(type, raw)),
  };
  const put = <T extends ResourceType>(
    type: T,
    id: string,
    spec: SpecInit<T>,
    metadata: MetadataInit = {},
  ): Resource<T> => {
    const resource = fakeResource(type, id, spec, metadata);
    void state.createNow(draftOf(type, resource.metadata, { spec }), {});
    return resource;
  };
  return { state, reader, put };
}
