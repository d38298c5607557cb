// SPDX-License-Identifier: AGPL-3.0-or-later

/** The entry point of a server's tunnel thread, which also runs the Kubernetes proxy. @module */

import { receivePorts } from "../../link/tunnel_worker.ts";

receivePorts(async (port, net) =>
  (await import("./kubernetes/data_path.ts")).runDataPath(port, net)
);
