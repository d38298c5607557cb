// SPDX-License-Identifier: AGPL-3.0-or-later

/** Says which license a file of the repository has. @module */

/** The folders whose files other people's programs import or copy. Each has its own LICENSE. */
const MPL_FOLDERS = ["proto/", "client/", "docs/examples/"];

/** The first lines of a source file under the MPL: its identifier, and the notice of Exhibit A. */
export const MPL_HEADER = `// SPDX-License-Identifier: MPL-2.0
//
// This Source Code Form is subject to the terms of the Mozilla Public
// License, v. 2.0. If a copy of the MPL was not distributed with this
// file, You can obtain one at https://mozilla.org/MPL/2.0/.
`;

/** The license of a file, by its path from the repository's root. */
export function licenseOf(path: string): "MPL-2.0" | "AGPL-3.0-or-later" {
  return MPL_FOLDERS.some((folder) => path.startsWith(folder)) ? "MPL-2.0" : "AGPL-3.0-or-later";
}
