// SPDX-License-Identifier: AGPL-3.0-or-later

import { match } from "node:assert/strict";
import { canRunRealNodes } from "../support/lab_server.ts";

const CHECK = `await (await import("${
  import.meta.resolve("../../lab/node/programs.ts")
}")).checkHost()`;

Deno.test({
  name: "a host whose cgroups are hidden is refused, with the usual cause (needs real nodes)",
  ignore: !canRunRealNodes(),
  async fn() {
    // As `ip netns exec` does, in namespaces that end with the process.
    const script = 'mount -t sysfs sysfs /sys && exec "$@"';
    const { stderr } = await new Deno.Command("unshare", {
      args: ["--mount", "--net", "sh", "-c", script, "sh", Deno.execPath(), "eval", CHECK],
    }).output();
    match(
      new TextDecoder().decode(stderr),
      /Cannot run real nodes: .*cgroup is empty.*ip netns exec/,
    );
  },
});
