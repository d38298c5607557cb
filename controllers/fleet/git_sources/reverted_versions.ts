// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the upgrades that must stop, because a commit takes them back and is itself held. @module */

import { create, fromBinary } from "@bufbuild/protobuf";
import { peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import { isLowerVersion } from "../../../lib/lang/version.ts";
import {
  type GitRevertedVersions,
  GitRevertedVersionsSchema,
} from "../../../proto/gen/batuta/git_source_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import type { Difference } from "./differences.ts";

/** The stored versions that the held changes would lower. */
export function findRevertedVersions(
  state: StateView,
  differences: readonly Difference[],
): GitRevertedVersions[] {
  return differences.flatMap(({ hold, changes }) => hold ? changes : []).flatMap(
    ({ verb, resource: { metadata, protoSpec } }) => {
      if (verb !== "update" || metadata.type !== Cluster.type) return [];
      const stored = peekResource(state, Cluster, metadata.id)?.spec;
      const wanted = fromBinary(Cluster.schema, protoSpec);
      const revertedOf = (field: "talosVersion" | "kubernetesVersion"): string =>
        stored && isLowerVersion(wanted[field], stored[field]) ? stored[field] : "";
      const [talos, kubernetes] = [revertedOf("talosVersion"), revertedOf("kubernetesVersion")];
      if (talos === "" && kubernetes === "") return [];
      return create(GitRevertedVersionsSchema, { cluster: metadata.id, talos, kubernetes });
    },
  );
}
