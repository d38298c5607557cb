// SPDX-License-Identifier: AGPL-3.0-or-later

import type { Metadata } from "../../../lib/cosi/resource.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { managerOf, sourceOfManager } from "../../../resources/git_sources/managed.ts";
import { path } from "../../core/hooks/host.ts";
import { usePermissions } from "../../core/hooks/permissions.ts";
import { Notice } from "../../core/parts/badge.tsx";
import { Link } from "../../core/parts/text.tsx";

/** Warns that a git source or another GitOps tool undoes changes to a resource. */
export function ManagerNotice({ metadata }: { readonly metadata: Metadata }) {
  const isAdmin = usePermissions().may("Admin");
  const manager = managerOf(metadata);
  if (manager === undefined) return null;
  const source = sourceOfManager(manager);
  return (
    <Notice title={`Managed by ${manager || "a GitOps tool"}`}>
      {source
        ? "A sync restores what the repository defines, so change that there."
        : "Its next run may undo changes that are made here."}{" "}
      {source && metadata.type === Cluster.type &&
        "Patches and manifests that you add here are kept. "}
      {source && isAdmin && <Link to={path`/sources?source=${source}`}>View the source</Link>}
    </Notice>
  );
}
