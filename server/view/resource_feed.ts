// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Streams the resources of one kind to the web UI, with the same authorization as the state API.
 *
 * @module
 */

import { CodedError, codeOf } from "../../lib/base/errors.ts";
import type { AccessPolicy } from "../../lib/cosi/remote/access_policy.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { parseNewSelector } from "../../lib/cosi/state/label_selector.ts";
import { RawResource } from "../../lib/cosi/state/raw_resource.ts";
import { inSlices, longLoops } from "../../lib/cosi/state/slices.ts";
import { draftOf } from "../../lib/cosi/typed.ts";
import type { ResourceQuery } from "../../proto/gen/batuta/view_pb.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { KubernetesManifestGroup } from "../../resources/kubernetes/manifests.ts";
import { TalosExtensions } from "../../resources/media/media.ts";
import type { Decompressor } from "../api/compression/dictionary.ts";
import { type Feed, listen, type Subscription, UpdateThrottle } from "./subscription.ts";
import { readRef } from "./filtered_view.ts";

/** The dependencies of a resource feed. */
export interface ResourceSource {
  readonly state: StateCore;
  readonly policy: AccessPolicy;
  readonly yamlSpecOf: (resource: RawResource) => string | undefined;
  readonly decompressor: Decompressor;
}

const MAX_RESOURCES = 10_000;
const MAX_SELECTOR = 4_096;
const BATCH_BYTES = 64 << 10;

/** Validates and authorizes a resource query, and returns its feed. */
export function resourceFeed(
  source: ResourceSource,
  query: ResourceQuery,
  subscription: Subscription,
): Feed {
  const { policy } = source;
  const { caller, signal } = subscription;
  const ref = readRef(query);
  const target = { ...ref, id: ref.id || undefined };
  if (query.labels.length > MAX_SELECTOR) {
    throw new CodedError(
      "invalidArgument",
      `Cannot subscribe: the label selector has ${query.labels.length} characters, the limit is ${MAX_SELECTOR}`,
    );
  }
  const selection = query.labels.trim() === ""
    ? {}
    : { labelQueries: [parseNewSelector(query.labels)] };
  const limit = Math.min(query.limit || MAX_RESOURCES, MAX_RESOURCES);
  policy.check("watch", target, caller);
  const isVisible = policy.filterOf?.(target, caller);
  const state = policy.computed?.(target, caller) ?? source.state;
  return async () => {
    const pacer = new UpdateThrottle();
    // Extension lists are fetched on demand. Status reads need no delay, because updates are
    // streamed.
    if (ref.type === TalosExtensions.type) await policy.settle?.(ref.type, target.id);
    void policy.load?.({ ...target, ...selection });
    listen(
      ref.id === ""
        ? await state.openKindWatch(ref, { ...selection, signal })
        : state.openWatch(ref, { signal }),
      pacer.wake,
    );
    if (isVisible !== undefined) {
      // A machine's resources become visible or hidden when it changes cluster, without changing
      // themselves.
      listen(
        await state.openKindWatch(ClusterMachine, { signal }),
        ({ type }) => type === "updated" || pacer.wake(),
      );
    }
    const sendDifference = createSender(source, query, subscription);
    await pacer.run(subscription, async () => {
      const all = ref.id === "" ? await state.list(ref, selection) : [state.peek(ref) ?? []].flat();
      const visible = isVisible ? await inSlices(all, ({ metadata }) => isVisible(metadata)) : all;
      await sendDifference(visible.slice(0, limit), visible.length);
    });
  };
}

function createSender(
  source: ResourceSource,
  query: ResourceQuery,
  { send }: Subscription,
): (present: readonly RawResource[], total: number) => Promise<void> {
  let sent: readonly RawResource[] = [];
  let sentTotal = 0;
  return async (present, total) => {
    const before = new Map(sent.map((resource) => [resource.metadata.id, resource]));
    let resources: Uint8Array[] = [];
    let bytes = 0;
    for (const resource of present) {
      const isKnown = before.get(resource.metadata.id) === resource;
      before.delete(resource.metadata.id);
      if (isKnown) continue;
      if (bytes >= BATCH_BYTES) {
        await send({ case: "resources", value: { resources, total } });
        [resources, bytes] = [[], 0];
      }
      const wire = wireOf(source, query, resource);
      resources.push(wire);
      bytes += wire.length;
      await longLoops.pause();
    }
    if (resources.length > 0 || before.size > 0 || total !== sentTotal) {
      await send({ case: "resources", value: { resources, removed: [...before.keys()], total } });
    }
    [sent, sentTotal] = [present, total];
  };
}

function wireOf(
  { yamlSpecOf, decompressor }: ResourceSource,
  { omitsYaml }: ResourceQuery,
  resource: RawResource,
): Uint8Array {
  const text = omitsYaml ? "" : yamlSpecOf(resource);
  if (text === undefined) return resource.wire;
  return new RawResource(resource.metadata, unpacked(resource, decompressor), text).wire;
}

/** Clients compress large patches and manifests with a dictionary that no browser has. */
function unpacked(resource: RawResource, decompressor: Decompressor): Uint8Array {
  const { metadata, protoSpec } = resource;
  const type = [ConfigPatch, KubernetesManifestGroup].find(({ type }) => type === metadata.type);
  if (type === undefined) return protoSpec;
  const { $typeName: _, compressedData, ...plain } = resource.decode(type.schema);
  if (compressedData.length === 0) return protoSpec;
  try {
    const data = new TextDecoder().decode(decompressor.decompress(compressedData));
    return draftOf(type, metadata, { spec: { ...plain, data } }).protoSpec;
  } catch (error) {
    if (codeOf(error) === undefined) throw error;
    return protoSpec;
  }
}
