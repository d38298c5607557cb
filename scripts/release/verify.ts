// SPDX-License-Identifier: AGPL-3.0-or-later

/** Opens the files of a release with the tools of their users. @module */

import { VERSION } from "../../lib/base/version.ts";
import { ROOT } from "../tree.ts";
import { ARCHITECTURES } from "./platforms.ts";
import { runTool, withTempDir } from "./tool.ts";

/** Shell commands that run in the release's folder, with the version `$V` and an empty folder `$T`. */
const CHECKS: Readonly<Record<string, string>> = {
  "the checksums are right": "sha256sum --check --quiet SHA256SUMS",
  "the executable has the version": './batuta-$V-linux-amd64 version | grep -F "batuta $V"',
  "the Debian package has that executable":
    'dpkg-deb -x batuta_${V}_amd64.deb "$T"; cmp "$T/usr/bin/batuta" batuta-$V-linux-amd64',
  "the RPM package has that executable": `sum=$(sha256sum < batuta-$V-linux-amd64 | cut -c 1-64)
    rpm -qp --dbpath "$T" --dump batuta-$V-1.x86_64.rpm | grep "^/usr/bin/batuta .* $sum "`,
  ...Object.fromEntries(ARCHITECTURES.map((architecture) => [
    `the ${architecture} image has its executable, and the name that Compose uses`,
    `tar -xf batuta-$V-${architecture}.oci.tar -C "$T"
    layer=$(jq -r '.[0].Layers[-1]' "$T/manifest.json")
    tar -xzOf "$T/$layer" usr/bin/batuta | cmp - batuta-$V-linux-${architecture}
    name=$(jq -r '.[0].RepoTags[0]' "$T/manifest.json")
    grep -F "docker.io/library/$name" "$T/index.json"
    grep -F -e "-$name}" "$ROOT/deploy/compose/compose.yaml"`,
  ])),
  "the chart uses the image's tag":
    `helm template batuta-chart-$V.tgz --set image.repository=batuta \\
    --set domain=batuta.example.org,stateKey.existingSecret=key | grep "image: .*batuta:$V"`,
  "the npm package has the web interface": "tar -tzf batuta-$V.tgz package/dist/ui.json",
  "the SBOM lists packages": "jq -e '.components | length > 0' batuta-$V.cdx.json",
};

/** Reports each check that passes, and throws at the first that fails. */
export async function verifyRelease(folder: string, report: (line: string) => void): Promise<void> {
  for (const [claim, script] of Object.entries(CHECKS)) {
    await withTempDir((temporary) => {
      const env = { V: VERSION, T: temporary, ROOT };
      return runTool("bash", ["-euo", "pipefail", "-c", script], { cwd: folder, env });
    }).catch((cause) => {
      throw new Error(`Cannot confirm that ${claim}`, { cause });
    });
    report(`ok   ${claim}`);
  }
}
