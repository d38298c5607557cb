// SPDX-License-Identifier: AGPL-3.0-or-later

/** Requests a boot image from the image factory, and links to it. @module */

import { ManagementService } from "../../../proto/gen/omni/management_pb.ts";
import { type ImageOptions, requestImage } from "../../../resources/media/image_request.ts";
import { chooseMediaToken } from "../../../resources/link/media_token.ts";
import { useCall } from "../../core/hooks/call.ts";
import { Load } from "../../core/parts/load.tsx";
import { Code, Text } from "../../core/parts/text.tsx";

interface ImageLinkProps {
  readonly version: string;
  readonly image: ImageOptions;
  /** If empty, a token with a limit is chosen or created. */
  readonly joinToken: string;
  /** The `ctl` command that prints the same URL. */
  readonly command: string;
}

/** Renders the download link, the URL and the equivalent command. */
export function ImageLink({ version, image, joinToken, command }: ImageLinkProps) {
  const reply = useCall(
    async (api) => {
      const management = api.client(ManagementService);
      const chosen = joinToken === ""
        ? await chooseMediaToken(api, (spec) => management.createJoinToken(spec), Date.now())
        : undefined;
      return {
        chosen,
        url: await requestImage(management, version, chosen?.id ?? joinToken, image),
      };
    },
    [command],
  );
  return (
    <div className="stack tight" aria-live="polite">
      <Load of={reply} what="the image URL" needs="Operator">
        {({ url, chosen }) => (
          <>
            {image.format === "pxe" || !/^https?:/.test(url)
              ? <p>Point iPXE at this URL.</p>
              : (
                <div className="row">
                  <a className="button primary" href={url} target="_blank" rel="noreferrer">
                    Download the image
                  </a>
                  <span className="muted">The factory can take a minute to build it.</span>
                </div>
              )}
            <Code label="Image URL" text={url} />
            {chosen && chosen.expiresMs < Infinity && (
              <p className="muted">
                Machines can join from this image until{" "}
                {new Date(chosen.expiresMs).toISOString().slice(0, 10)}. To extend that, renew the
                join token <Text value={chosen.name} />.
              </p>
            )}
            <details>
              <summary>Equivalent command</summary>
              <Code label="Command" text={command} />
            </details>
          </>
        )}
      </Load>
    </div>
  );
}
