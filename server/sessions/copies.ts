// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Writes copies of machines' Talos resources to the state, with the ID `<machine>/<ID>`.
 *
 * They are written in batches and not by controllers: a copy needs no decision, and 30 kinds on
 * thousands of machines would be too many controller items.
 *
 * @module
 */

import { createHash } from "node:crypto";
import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import { isSameBytes } from "../../lib/base/bytes.ts";
import { codeOf } from "../../lib/base/errors.ts";
import { Slab } from "../../lib/base/slab.ts";
import type { Ref } from "../../lib/cosi/resource.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import type { RawResource } from "../../lib/cosi/state/raw_resource.ts";
import type { Selection, WriteOptions } from "../../lib/cosi/state/state.ts";
import { MachineConfigSpecSchema } from "../../proto/gen/talos/config_pb.ts";
import { RuntimeMachineStage as Stage } from "../../proto/gen/talos/resource/enums_pb.ts";
import { LinkStatusSpecSchema } from "../../proto/gen/talos/resource/network_pb.ts";
import { VersionSpecSchema } from "../../proto/gen/talos/resource/runtime_pb.ts";
import { ANNOTATION_COPIED_BOOT, LABEL_CACHED_MACHINE } from "../../resources/labels.ts";
import { TalosConfigHash } from "../../resources/talos_cache/config.ts";
import { TalosLinkStatus } from "../../resources/talos_cache/network.ts";
import { CACHED_TYPES } from "../../resources/talos_cache/cached_types.ts";
import { TalosMachineStatus, TalosVersion } from "../../resources/talos_cache/runtime.ts";
import { TALOS_CACHE_NAMESPACE } from "../../resources/namespaces.ts";
import type { TalosVersionReply } from "../../talos/api.ts";
import type { CachedResource, ReflectorEvent } from "../../talos/reflector.ts";
import { listResources, newMetadata, selectionOf } from "../../lib/cosi/typed.ts";

/** The owner of all copies. The name is stored, so changing it requires a migration. */
const OWNER = "talos.Mirror";

/** Writes copies. */
export interface CachedCopies {
  /**
   * @param askVersion Called for a machine that has no Version resource.
   * @param boot Is recorded if the events are the first lists of this boot.
   */
  apply(
    machine: string,
    events: readonly ReflectorEvent[],
    askVersion: () => Promise<TalosVersionReply>,
    boot?: string,
  ): Promise<void>;
  /** Whether this boot was copied after it had published everything, and was not about to end. */
  hasBoot(machine: string, boot: string): boolean;
  removeMachine(machine: string): Promise<void>;
}

/** Creates a writer; events of one machine are applied one batch after the other. */
export function createCachedCopies(state: StateCore): CachedCopies {
  const remove = (ref: Ref): Promise<void> => removeCopy(state, ref);
  const copiesOf = (type: string, ofMachine: Selection): readonly RawResource[] =>
    state.snapshot({ namespace: TALOS_CACHE_NAMESPACE, type }, ofMachine);
  // The first copies of a boot mostly live until it ends, so they share a slab. Later copies may be
  // deleted at any time.
  const slab = new Slab();
  return {
    apply: async (machine, events, askVersion, boot) => {
      const version = events.some(lacksVersion) ? versionResource(await askVersion()) : undefined;
      const labels = { [LABEL_CACHED_MACHINE]: machine };
      const ofMachine = selectionOf(labels);
      const wanted = newestOf(events, (type) => copiesOf(type, ofMachine));
      if (version !== undefined) wanted.get(version.type)?.set(version.id, version);
      // Decode before the first write, so that a malformed message leaves no write in flight.
      const links = wanted.get(TalosLinkStatus.type);
      links?.forEach((link, id) => link && links.set(id, withoutKeys(link)));
      const configs = wanted.get(TalosConfigHash.type);
      configs?.forEach((config, id) => config && configs.set(id, hashOnly(config)));
      const isFirst = events.some(({ kind }) => kind === "snapshot");
      const options = isFirst ? { owner: OWNER, slab } : { owner: OWNER };
      const writes: Promise<unknown>[] = [];
      // The version is written last, so that no crash leaves the boot recorded without its copies.
      const versions = wanted.get(TalosVersion.type);
      if (versions && wanted.delete(TalosVersion.type)) wanted.set(TalosVersion.type, versions);
      for (const [type, copies] of wanted) {
        for (const [id, resource] of copies) {
          const ref = { namespace: TALOS_CACHE_NAMESPACE, type, id: copyId(machine, id) };
          const write = resource === undefined ? state.peek(ref) && remove(ref) : putCopy(
            state,
            ref,
            labels,
            resource,
            options,
            copies === versions ? boot : undefined,
          );
          if (write !== undefined) writes.push(write);
        }
      }
      if (writes.length === 0) return;
      // Wait for all writes even after a failure, so that none is in flight when the next session
      // starts.
      await Promise.allSettled(writes);
      await Promise.all(writes);
    },
    hasBoot: (machine, boot) => {
      const labels = { [LABEL_CACHED_MACHINE]: machine };
      const [version] = copiesOf(TalosVersion.type, selectionOf(labels));
      const stage = listResources(state, TalosMachineStatus, labels)[0]?.spec.stage;
      return version?.metadata.annotations[ANNOTATION_COPIED_BOOT] === boot &&
        (stage === Stage.MACHINE_STAGE_RUNNING || stage === Stage.MACHINE_STAGE_MAINTENANCE);
    },
    removeMachine: async (machine) => {
      const ofMachine = selectionOf({ [LABEL_CACHED_MACHINE]: machine });
      await Promise.all(
        CACHED_TYPES.flatMap(({ type }) => copiesOf(type, ofMachine))
          .map(({ metadata }) => remove(metadata)),
      );
    },
  };
}

/** Uses `join`, because V8 stores a concatenated string as a tree of its parts. */
function copyId(machine: string, id: string): string {
  return [machine, id].join("/");
}

/** The desired copies by their ID on the machine; `undefined` for a copy to delete. */
type Wanted = Map<string, CachedResource | undefined>;

/** Reduces events to the final state by type, so that each copy is written once, in one commit. */
function newestOf(
  events: readonly ReflectorEvent[],
  stored: (type: string) => readonly RawResource[],
): Map<string, Wanted> {
  const byType = new Map<string, Wanted>();
  for (const event of events) {
    const { type } = event.kind === "put" ? event.resource : event.of;
    const wanted: Wanted = byType.get(type) ?? new Map();
    byType.set(type, wanted);
    if (event.kind === "put") wanted.set(event.resource.id, event.resource);
    else if (event.kind === "gone") wanted.set(event.id, undefined);
    else {
      if (wanted.size > 0) wanted.clear();
      for (const { metadata: { id, labels } } of stored(type)) {
        wanted.set(id.slice(`${labels[LABEL_CACHED_MACHINE]}/`.length), undefined);
      }
      if (event.kind === "absent") continue;
      for (const resource of event.resources) wanted.set(resource.id, resource);
    }
  }
  return byType;
}

function lacksVersion(event: ReflectorEvent): boolean {
  const isEmpty = event.kind === "absent" ||
    event.kind === "snapshot" && event.resources.length === 0;
  return isEmpty && event.of.type === TalosVersion.type;
}

/** Writes a copy. Returns `undefined` if it is already up to date. */
function putCopy(
  state: StateCore,
  ref: Ref,
  labels: Readonly<Record<string, string>>,
  { protoSpec, yamlSpec }: CachedResource,
  options: WriteOptions,
  boot: string | undefined,
): Promise<unknown> | undefined {
  const stored = state.peek(ref);
  const isNewBoot = boot !== undefined &&
    boot !== stored?.metadata.annotations[ANNOTATION_COPIED_BOOT];
  const mark = isNewBoot && { annotations: { [ANNOTATION_COPIED_BOOT]: boot } };
  if (stored === undefined) {
    const metadata = { ...newMetadata(ref, ref.id), labels, ...mark };
    return state.create({ metadata, protoSpec, yamlSpec }, options);
  }
  const isSame = isSameBytes(stored.protoSpec, protoSpec) && stored.yamlSpec === yamlSpec;
  if (isSame && !isNewBoot) return undefined;
  const metadata = { ...stored.metadata, ...mark };
  return state.update({ metadata, protoSpec, yamlSpec }, { owner: OWNER });
}

async function removeCopy(state: StateCore, ref: Ref): Promise<void> {
  try {
    await state.destroy(ref, { owner: OWNER });
  } catch (error) {
    if (codeOf(error) !== "notFound") throw error;
  }
}

/** Removes WireGuard keys from a network link. They must not be stored outside the machine. */
function withoutKeys(resource: CachedResource): CachedResource {
  const spec = fromBinary(LinkStatusSpecSchema, resource.protoSpec);
  if (spec.wireguard === undefined) return resource;
  spec.wireguard.privateKey = "";
  for (const peer of spec.wireguard.peers) peer.presharedKey = "";
  // The machine's YAML also contains the keys, so drop it; it is rendered again from the message.
  return { ...resource, protoSpec: toBinary(LinkStatusSpecSchema, spec), yamlSpec: "" };
}

/** Replaces a configuration, which has the cluster's keys, by its hash. */
function hashOnly(resource: CachedResource): CachedResource {
  const { yamlMarshalled } = fromBinary(MachineConfigSpecSchema, resource.protoSpec);
  const sha256 = createHash("sha256").update(yamlMarshalled).digest("hex");
  const { schema } = TalosConfigHash;
  return { ...resource, protoSpec: toBinary(schema, create(schema, { sha256 })), yamlSpec: "" };
}

function versionResource({ tag }: TalosVersionReply): CachedResource {
  return {
    namespace: "runtime",
    type: TalosVersion.type,
    id: "version",
    protoSpec: toBinary(VersionSpecSchema, create(VersionSpecSchema, { version: tag })),
    yamlSpec: "",
  };
}
