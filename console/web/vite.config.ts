/// <reference types="node" />

import { readFileSync } from "node:fs";
import { extname } from "node:path";
import tailwindcss from "@tailwindcss/vite";
import react from "@vitejs/plugin-react";
import { build, defineConfig, type Plugin, type Rolldown } from "vite";

const target = ["chrome123", "firefox128", "safari17.5"];
const ASSET_NAMES: Record<string, string> = { ".woff2": "font.woff2", ".mjs": "pdf-worker-[hash].js" };
const LICENSES = "assets/licenses.txt";
const NOVNC_SOURCE = "\nnoVNC is used unmodified. Its source is at https://github.com/novnc/noVNC.\n";

function read(file: string): string {
  return readFileSync(`${import.meta.dirname}/node_modules/${file}`, "utf8");
}

/** Vite lists the licences of scripts. This adds those of the font, the styles, xterm.js and noVNC. */
function otherLicenses(): Plugin {
  return {
    name: "other-licenses",
    generateBundle: {
      order: "post",
      handler(_, bundle): void {
        const list = bundle[LICENSES];
        if (list?.type !== "asset") throw new Error(`the build has no ${LICENSES}`);
        const texts = ["@fontsource-variable/geist", "tailwindcss", "@xterm/xterm"].map(
          (name) => `\n## ${name}\n\n${read(`${name}/LICENSE`)}`,
        );
        const novnc = ["LICENSE.txt", "AUTHORS", "docs/LICENSE.MPL-2.0", "vendor/pako/LICENSE"].map(
          (name) => `\n## @novnc/novnc: ${name}\n\n${read(`@novnc/novnc/${name}`)}`,
        );
        for (const name of SCAN_DECODERS.flatMap((name) => [name, `pdfjs_${name}`])) {
          texts.push(`\n## pdfjs-dist: ${name}\n\n${read(`pdfjs-dist/wasm/LICENSE_${name.toUpperCase()}`)}`);
        }
        const des = read("@novnc/novnc/core/crypto/des.js").split("*/")[0];
        list.source += [...texts, ...novnc, `\n## @novnc/novnc: des.js\n\n${des}*/\n`, NOVNC_SOURCE].join("");
      },
    },
  };
}

/** A build of its own: as a second entry, it makes the bundler split app.js, which delays the first view. */
function screenScript(source: string, name: string): Plugin {
  return {
    name: "screen-script",
    async generateBundle(): Promise<void> {
      const options = { target, write: false, rolldownOptions: { input: `${import.meta.dirname}/src/screen/${source}` } };
      const { output } = (await build({ configFile: false, logLevel: "warn", build: options })) as Rolldown.RolldownOutput;
      this.emitFile({ type: "asset", fileName: `assets/${name}`, source: output[0].code });
    },
  };
}

const SCAN_DECODERS = ["jbig2", "openjpeg"];

/** pdf.js loads them by these names. */
function scanDecoders(): Plugin {
  return {
    name: "scan-decoders",
    generateBundle(): void {
      for (const file of SCAN_DECODERS.map((name) => `${name}_nowasm_fallback.js`)) {
        this.emitFile({ type: "asset", fileName: `assets/${file}`, source: read(`pdfjs-dist/wasm/${file}`) });
      }
    },
  };
}

const cluster = { target: process.env.HALO_CONSOLE_URL };

export default defineConfig({
  plugins: [
    react(),
    tailwindcss(),
    screenScript("main.ts", "vnc.js"),
    screenScript("serial.ts", "serial.js"),
    scanDecoders(),
    otherLicenses(),
  ],
  server: { proxy: { "/api/": cluster, "/share/": cluster, "/assets/": cluster, "/vnc/": { ...cluster, ws: true } } },
  worker: { rolldownOptions: { output: { entryFileNames: "assets/[name].js" } } },
  build: {
    outDir: "../dist",
    emptyOutDir: true,
    target,
    // The Content-Security-Policy forbids data: URLs.
    assetsInlineLimit: 0,
    cssCodeSplit: false,
    modulePreload: false,
    license: { fileName: LICENSES },
    chunkSizeWarningLimit: 1000,
    rolldownOptions: {
      output: {
        entryFileNames: "assets/app.js",
        // Pages import from app.js, so a tab that stayed open during an upgrade must not find those of another build.
        chunkFileNames: ({ name }) => (name.startsWith("uPlot") ? "assets/uplot.js" : "assets/[name]-[hash].js"),
        assetFileNames: ({ names }) => `assets/${ASSET_NAMES[extname(names[0] ?? "")] ?? "app[extname]"}`,
      },
    },
  },
});
