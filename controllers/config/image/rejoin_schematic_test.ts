// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual } from "node:assert/strict";
import { argumentsWithJoinCa } from "./join_ca_arguments.ts";
import { namesOtherServer, rejoinSchematic } from "./rejoin_schematic.ts";

const ARGS = [
  "siderolink.api=grpc://batuta.example:8090?jointoken=secret",
  "talos.events.sink=[fdae::1]:8091",
  "talos.logging.kernel=tcp://[fdae::1]:8092",
];

const LIST = ARGS.map((arg) => `        - ${arg.replace("?jointoken=secret", "")}\n`).join("");

Deno.test("rejoinSchematic() adds the server without a join token, and keeps everything else", () => {
  strictEqual(rejoinSchematic("", ARGS), `customization:\n    extraKernelArgs:\n${LIST}`);
  const text = `owner: somebody
overlay: {name: rpi_generic, image: siderolabs/sbc-raspberrypi}
customization:
  extraKernelArgs: [net.ifnames=0, "siderolink.api=grpc://old.example:8090?jointoken=a"]
  systemExtensions:
    officialExtensions: [siderolabs/i915]
`;
  strictEqual(
    rejoinSchematic(text, ARGS),
    `overlay:
    name: rpi_generic
    image: siderolabs/sbc-raspberrypi
customization:
    extraKernelArgs:
        - net.ifnames=0
${LIST}    systemExtensions:
        officialExtensions:
            - siderolabs/i915
`,
  );
});

Deno.test("rejoinSchematic() leaves a schematic that leads to this server as it is", () => {
  const made = rejoinSchematic("", ARGS) ?? "";
  strictEqual(rejoinSchematic(made, ARGS), undefined);
  const tunnelled = ARGS.map((arg) => arg.replace("?", "?grpc_tunnel=true&"));
  strictEqual(rejoinSchematic(made, tunnelled)?.includes("grpc_tunnel=true"), true);
});

Deno.test("rejoinSchematic() treats invalid text as the default schematic", () => {
  for (const text of ["[", "- a", "customization: 1", "\n"]) {
    strictEqual(rejoinSchematic(text, ARGS)?.endsWith(LIST), true, text);
  }
});

Deno.test("rejoinSchematic() removes a join token wherever a URL carries it", () => {
  const embedded = (query: string) =>
    `customization:\n    embeddedMachineConfiguration: |\n        apiUrl: https://a.example${query}\n` +
    `    extraKernelArgs:\n${LIST.replace(":8090", `:8090${query}`)}`;
  const queries = [
    ["?jointoken=v2%3Ahush", ""],
    ["?jointoken=hush&grpc_tunnel=true", "?grpc_tunnel=true"],
    ["?grpc_tunnel=true&jointoken=hush", "?grpc_tunnel=true"],
  ] as const;
  for (const [query, clean] of queries) {
    const args = ARGS.map((arg) => arg.replace("?jointoken=secret", query));
    strictEqual(rejoinSchematic(embedded(query), args), embedded(clean));
  }
});

function embedding(...documents: string[]): string {
  const config = documents.map((text) => `apiVersion: v1alpha1\n${text}\n`).join("---\n");
  return `customization:\n  embeddedMachineConfiguration: ${JSON.stringify(config)}\n`;
}

const OMNI_JOIN = [
  "kind: SideroLinkConfig\napiUrl: https://omni.example:8090?jointoken=old",
  "kind: EventSinkConfig\nendpoint: '[fdae::1]:8090'",
  "kind: KmsgLogConfig\nname: omni-kmsg\nurl: tcp://[fdae::1]:8092",
];

Deno.test("rejoinSchematic() removes the embedded join documents of another server", () => {
  const only = embedding(...OMNI_JOIN);
  strictEqual(namesOtherServer(only, ARGS), true);
  strictEqual(rejoinSchematic(only, ARGS), `customization:\n    extraKernelArgs:\n${LIST}`);
  const made = rejoinSchematic(embedding(...OMNI_JOIN, "kind: HostnameConfig\nhostname: a"), ARGS);
  strictEqual(made?.match(/kind: \w+/g)?.join(), "kind: HostnameConfig");
  strictEqual(rejoinSchematic(made, ARGS), undefined);
  // An image can have this server's arguments beside the other server's documents.
  const both = `${only}  extraKernelArgs:\n${LIST}`;
  strictEqual(namesOtherServer(both, ARGS), true);
  strictEqual(rejoinSchematic(both, ARGS)?.includes("omni.example"), false);
});

Deno.test("rejoinSchematic() keeps an embedded join document of this server", () => {
  const own = embedding("kind: SideroLinkConfig\napiUrl: grpc://batuta.example:8090");
  strictEqual(namesOtherServer(own, ARGS), false);
  strictEqual(rejoinSchematic(own, ARGS)?.includes("SideroLinkConfig"), true);
});

Deno.test("rejoinSchematic() keeps an embedded configuration that is no valid YAML", () => {
  const broken = embedding("kind: SideroLinkConfig\napiUrl: [unclosed");
  strictEqual(namesOtherServer(broken, ARGS), false);
  for (const args of [ARGS, argumentsWithJoinCa(ARGS, "a CA")]) {
    const made = rejoinSchematic(broken, args) ?? "";
    strictEqual(made.includes("[unclosed") && made.includes(LIST), true, made);
  }
});
