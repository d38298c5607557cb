// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { changesNetwork } from "./effects/settings.ts";
import { withNetworkOf } from "./network_only.ts";

const main = (fields: string) => `version: v1alpha1\nmachine: {type: worker, ${fields}}\n`;
const other = (fields: string) => `---\n{apiVersion: v1alpha1, ${fields}}\n`;

Deno.test("withNetworkOf() copies all network changes, removals included, and nothing else", () => {
  const present = main(
    "env: {A: old}, network: {hostname: old, nameservers: [10.0.0.1]}, kernel: {modules: [{name: a}]}",
  ) +
    other("kind: LinkConfig, name: eth0") + other("kind: KmsgLogConfig, name: old, url: tcp://a:1");
  const wanted =
    main("env: {A: new}, network: {hostname: new}, sysctls: {net.ipv4.ip_forward: '0'}") +
    other("kind: KmsgLogConfig, name: new, url: tcp://a:1") +
    other("kind: LinkConfig, name: eth1, mtu: 1400");
  const tried = withNetworkOf(present, wanted);
  assert.deepEqual([present, tried].map((each) => changesNetwork(each, wanted)), [true, false]);
  assert.deepEqual(tried.match(/old|new/g), ["old", "old", "old"]);
});
