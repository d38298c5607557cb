// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Implements `core.directory`, which creates, fills and removes directories. It refuses to remove
 * or purge system directories.
 *
 * @module
 */

import { basename, dirname, resolve } from "node:path";
import { failure, missing } from "../host/failure.ts";
import {
  attributeSteps,
  DIRECTORY_MODE,
  directorySteps,
  formatMode,
  newDirectoryStep,
  removalStep,
  resolveAttributes,
  warnOfPattern,
} from "../host/file_steps.ts";
import { refuseUnsafeLinks, resolveParentPath } from "../host/files.ts";
import type { Host } from "../host/host.ts";
import { listMounts } from "../host/mounts.ts";
import type { Module, Params, Step } from "../host/plan.ts";
import { listStrays, treeSteps } from "../host/tree_steps.ts";

/** System directories, which a path often becomes when a variable at its end is empty. */
const PROTECTED =
  /^\/(?:etc|usr|var|var\/lib|home|root|boot|(?:usr\/)?(?:s?bin|lib|lib64)|proc|sys|dev|opt|mnt|run|srv|tmp)?$/;

function refuseProtected(verb: string, path: string): void {
  if (PROTECTED.test(resolve(path)) || PROTECTED.test(resolveParentPath(path))) {
    throw failure("protected", `Cannot ${verb} "${path}": it is a system directory`);
  }
  // Like rm, refuse "." and "..": they usually come from a bad variable and would remove too much.
  if ([".", ".."].includes(basename(path))) {
    throw failure("protected", `Cannot ${verb} "${path}": end the path with the directory's name`);
  }
}

async function refuseMounted(host: Host, paths: readonly string[]): Promise<void> {
  const mounts = paths.length === 0 ? [] : await listMounts(host);
  for (const path of paths) {
    const inside = `${resolveParentPath(path)}/`;
    // If a dry run has simulated an unmount here, `find` throws that the result is unpredictable.
    const mount = mounts.find((each) =>
      `${each.path}/`.startsWith(inside) && host.files.find(each.path)
    );
    if (mount) throw failure("mounted", `Cannot remove "${path}": unmount "${mount.path}" first`);
  }
}

async function purgeSteps(host: Host, tree: Params<"core.directory.present">): Promise<Step[]> {
  if (!tree.purge) return [];
  if (tree.files === undefined) {
    throw failure("invalid_params", 'Parameter "purge" needs "files"; give {} to keep none');
  }
  refuseProtected("purge", tree.path);
  const strays = listStrays(host, tree);
  await refuseMounted(host, strays);
  return strays.map((path) => removalStep(host, path, true));
}

export const directoryModule: Module<"directory"> = {
  async "core.directory.present"(params, host) {
    const { path } = params;
    const wanted = await resolveAttributes(host, params);
    const now = host.files.findKind(path, "directory");
    const result = {
      path,
      mode: formatMode(wanted.mode ?? now?.mode ?? DIRECTORY_MODE),
      created: !now,
    };
    if ((params.files ?? params.streams ?? params.links) !== undefined) refuseUnsafeLinks(path);
    const inside = [...await treeSteps(host, params, wanted), ...await purgeSteps(host, params)];
    if (now) return { steps: [...attributeSteps(host, path, now, wanted), ...inside], result };
    const place = resolveParentPath(path);
    const above = directorySteps(host, dirname(place));
    if (above.length > 0 && !params.parents) {
      throw missing(
        "directory_missing",
        `Cannot create "${path}": "${dirname(place)}" is missing; set parents to create it too`,
      );
    }
    return { steps: [...above, newDirectoryStep(host, place, wanted), ...inside], result };
  },

  async "core.directory.absent"({ path, recursive }, host) {
    refuseProtected("remove", path);
    if (!host.files.findKind(path, "directory")) {
      warnOfPattern(host, path);
      return { steps: [], result: { path, removed: false } };
    }
    if (!recursive && host.files.list(path).length > 0) {
      throw failure(
        "not_empty",
        `Cannot remove "${path}": it is not empty; set recursive to remove its content too`,
      );
    }
    await refuseMounted(host, [path]);
    return { steps: [removalStep(host, path, recursive)], result: { path, removed: true } };
  },
};
