// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The copies of machines' resources in the state: same type and spec, the ID `<machine>/<ID>`.
 *
 * They are written here, in batches, and not by collectors: nothing is decided about a copy, and some
 * 30 kinds of thousands of machines would be items of as many controllers.
 *
 * @module
 */

import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import { isSameBytes } from "../../base/bytes.ts";
import { codeOf } from "../../base/errors.ts";
import type { Ref } from "../../cosi/resource.ts";
import type { StateCore } from "../../cosi/state/core.ts";
import { LinkStatusSpecSchema } from "../../proto/gen/talos/resource/network_pb.ts";
import { VersionSpecSchema } from "../../proto/gen/talos/resource/runtime_pb.ts";
import { LABEL_MIRROR_MACHINE } from "../../resources/labels.ts";
import { TalosLinkStatus } from "../../resources/mirror/link_status.ts";
import { MIRRORED } from "../../resources/mirror/mirrored.ts";
import { TalosVersion } from "../../resources/mirror/version.ts";
import { TALOS_MIRROR_NAMESPACE } from "../../resources/namespaces.ts";
import type { TalosVersionAnswer } from "../../talos/api.ts";
import type { MirroredResource, MirrorEvent } from "../../talos/mirror.ts";
import { newMetadata, selectionOf } from "../../cosi/typed.ts";

/** Owns all copies. Stored: a rename is a migration. */
const OWNER = "talos.Mirror";

/** Writes copies. */
export interface MirrorCopies {
  /** @param askVersion Is called for a machine that has no resource of its version. */
  apply(
    machine: string,
    events: readonly MirrorEvent[],
    askVersion: () => Promise<TalosVersionAnswer>,
  ): Promise<void>;
  removeMachine(machine: string): Promise<void>;
}

/** Creates a writer; events of one machine are applied one batch after the other. */
export function createMirrorCopies(state: StateCore): MirrorCopies {
  const remove = (ref: Ref): Promise<void> => removeCopy(state, ref);
  const idsOf = (machine: string, type: string): readonly string[] =>
    state.snapshot(
      { namespace: TALOS_MIRROR_NAMESPACE, type },
      selectionOf({ [LABEL_MIRROR_MACHINE]: machine }),
    ).map(({ metadata }) => metadata.id);
  return {
    apply: async (machine, events, askVersion) => {
      const wanted = newestOf(machine, events, (type) => idsOf(machine, type));
      if (events.some(lacksVersion)) {
        const version = versionResource(await askVersion());
        wanted.get(version.type)?.set(copyId(machine, version.id), version);
      }
      const labels = { [LABEL_MIRROR_MACHINE]: machine };
      const writes = [...wanted].flatMap(([type, copies]) =>
        Array.from(copies, ([id, resource]) => {
          const ref = { namespace: TALOS_MIRROR_NAMESPACE, type, id };
          return resource === undefined ? remove(ref) : putCopy(state, ref, labels, resource);
        })
      );
      // After a failure too, nothing may be on its way when the next session begins.
      await Promise.allSettled(writes);
      await Promise.all(writes);
    },
    removeMachine: async (machine) => {
      await Promise.all(
        MIRRORED.flatMap(({ type }) =>
          idsOf(machine, type).map((id) => remove({ namespace: TALOS_MIRROR_NAMESPACE, type, id }))
        ),
      );
    },
  };
}

/** Joined, because a sum of texts is kept as a tree of its parts. */
function copyId(machine: string, id: string): string {
  return [machine, id].join("/");
}

/** Copies by their ID; `undefined` for one that has to go. */
type Wanted = Map<string, MirroredResource | undefined>;

/** What events come to, by type: each copy is written once, and all of them in one commit. */
function newestOf(
  machine: string,
  events: readonly MirrorEvent[],
  storedIds: (type: string) => readonly string[],
): Map<string, Wanted> {
  const byType = new Map<string, Wanted>();
  for (const event of events) {
    const { type } = event.kind === "put" ? event.resource : event.of;
    const wanted: Wanted = byType.get(type) ?? new Map();
    byType.set(type, wanted);
    if (event.kind === "put") wanted.set(copyId(machine, event.resource.id), event.resource);
    else if (event.kind === "gone") wanted.set(copyId(machine, event.id), undefined);
    else {
      wanted.clear();
      for (const id of storedIds(type)) wanted.set(id, undefined);
      if (event.kind === "absent") continue;
      for (const resource of event.resources) wanted.set(copyId(machine, resource.id), resource);
    }
  }
  return byType;
}

function lacksVersion(event: MirrorEvent): boolean {
  const isEmpty = event.kind === "absent" ||
    event.kind === "snapshot" && event.resources.length === 0;
  return isEmpty && event.of.type === TalosVersion.type;
}

async function putCopy(
  state: StateCore,
  ref: Ref,
  labels: Readonly<Record<string, string>>,
  source: MirroredResource,
): Promise<void> {
  const stored = state.peek(ref);
  const { protoSpec, yamlSpec } = withoutKeys(source);
  if (stored === undefined) {
    const metadata = { ...newMetadata(ref, ref.id), labels };
    await state.create({ metadata, protoSpec, yamlSpec }, { owner: OWNER });
    return;
  }
  if (isSameBytes(stored.protoSpec, protoSpec) && stored.yamlSpec === yamlSpec) return;
  await state.update({ metadata: stored.metadata, protoSpec, yamlSpec }, { owner: OWNER });
}

async function removeCopy(state: StateCore, ref: Ref): Promise<void> {
  try {
    await state.destroy(ref, { owner: OWNER });
  } catch (error) {
    if (codeOf(error) !== "notFound") throw error;
  }
}

/** A link of a machine carries the keys of its tunnels, which have no place outside the machine. */
function withoutKeys(resource: MirroredResource): MirroredResource {
  if (resource.type !== TalosLinkStatus.type) return resource;
  const spec = fromBinary(LinkStatusSpecSchema, resource.protoSpec);
  if (spec.wireguard === undefined) return resource;
  spec.wireguard.privateKey = "";
  for (const peer of spec.wireguard.peers) peer.presharedKey = "";
  // The machine's own text holds the keys as well: it is made anew from the message.
  return { ...resource, protoSpec: toBinary(LinkStatusSpecSchema, spec), yamlSpec: "" };
}

function versionResource({ tag }: TalosVersionAnswer): MirroredResource {
  return {
    namespace: "runtime",
    type: TalosVersion.type,
    id: "version",
    protoSpec: toBinary(VersionSpecSchema, create(VersionSpecSchema, { version: tag })),
    yamlSpec: "",
  };
}
