// SPDX-License-Identifier: AGPL-3.0-or-later

import { join } from "node:path";
import { CodedError } from "../../../base/errors.ts";

/** A path under `~/.kube`. */
export function inKubeHome(...parts: string[]): string {
  const home = Deno.env.get("HOME") || Deno.env.get("USERPROFILE");
  if (home) return join(home, ".kube", ...parts);
  throw new CodedError(
    "failedPrecondition",
    "Cannot find ~/.kube: set HOME, the environment variable with your home directory",
  );
}
