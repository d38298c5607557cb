// SPDX-License-Identifier: AGPL-3.0-or-later

/** Tells what a rendered file says about its node. @module */

import { nodeNameOf } from "../../../controllers/safety/config_risk/node_name.ts";
import { summaryOfText } from "../node_config.ts";
import type { RenderedFile } from "./files.ts";
import { hostnameOf, type MatchedNode } from "./match.ts";

export function nodeOfFile(file: RenderedFile, talosVersion: string): MatchedNode {
  const { naming, addressing: { statics, leases } } = summaryOfText(file.text);
  const name = hostnameOf(file) || file.stem;
  return {
    file,
    id: name,
    name,
    role: file.role,
    config: file.text,
    talosVersion,
    nodename: nodeNameOf(naming) ?? name,
    domainname: naming.hostname?.replace(/^[^.]*\.?/, "") ?? "",
    // The checks take the list as complete.
    addresses: leases.length === 0 ? statics : [],
    links: [],
    isUnsigned: false,
  };
}
