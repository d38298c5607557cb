// SPDX-License-Identifier: AGPL-3.0-or-later

import { CodedError } from "../../../lib/base/errors.ts";
import { homeVariable, HOST, inKubeFolder } from "../../platform.ts";

/** A path under `~/.kube`. */
export function inKubeHome(...parts: string[]): string {
  const path = inKubeFolder(HOST, ...parts);
  if (path !== undefined) return path;
  throw new CodedError(
    "failedPrecondition",
    `Cannot find ~/.kube: set ${
      homeVariable(HOST)
    }, the environment variable with your home directory`,
  );
}
