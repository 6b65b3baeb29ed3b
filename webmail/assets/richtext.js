// Converts between plain text and the content of a formatting editor.
"use strict";
(() => {
	const struck = (n) => /^(S|DEL|STRIKE)$/.test(n.nodeName) || n.style.textDecorationLine.includes("line-through");

	// markScript marks the text of a superscript or subscript element in the same way as display.RichText.
	const markScript = (n, s) => {
		const mark = {SUP: "^", SUB: "_", super: "^", sub: "_"}[n.style.verticalAlign.match(/^su(per|b)$/)?.[0] ?? n.nodeName], term = s.trim();
		if (!mark || /^(st|nd|rd|th|[®™©°*†‡]*)$/.test(term)) return s;
		const single = /^([-+−]?[\p{L}\p{N}]*([.,]\d+)?|\[[^\]]*\]|\([^)]*\))$/u.test(term) && !/^\d/.test(n.nextSibling?.textContent);
		return s.replace(term, () => single ? mark + term : `${mark}(${term})`);
	};
	// listMarker returns the bullet or number that the browser shows for the nth item.
	const listMarker = (li, n) => {
		const types = {"": "decimal", a: "lower-alpha", A: "upper-alpha", i: "lower-roman", I: "upper-roman"};
		const kind = li.isConnected ? getComputedStyle(li).listStyleType : li.matches("ol > li") && types[li.parentElement.type];
		if (!/decimal|alpha|latin|roman/.test(kind)) return "- ";
		let s = "";
		if (/alpha|latin/.test(kind)) for (let i = n; i > 0; i = Math.floor((i - 1) / 26)) s = String.fromCharCode(97 + (i - 1) % 26) + s;
		if (/roman/.test(kind) && n < 4000) {
			let remaining = n;
			for (const [symbol, value] of Object.entries({m: 1000, cm: 900, d: 500, cd: 400, c: 100, xc: 90, l: 50, xl: 40, x: 10, ix: 9, v: 5, iv: 4, i: 1})) {
				for (; remaining >= value; remaining -= value) s += symbol;
			}
		}
		return ((/upper/.test(kind) ? s.toUpperCase() : s) || n) + ". ";
	};

	// isLayoutRow reports whether a row only arranges images and lines, as in a signature.
	const isLayoutRow = (row) => row.closest("table").role === "presentation" &&
		[...row.cells].some((cell) => cell.querySelector("img") || toLines(cell).length > 1);
	const digits = (s) => s.replace(/\D/g, "");
	const showsTarget = ({href}, text) => href.startsWith("tel:") ? digits(text).includes(digits(href))
		: text.includes(href.replace(/^(https?:\/\/|mailto:)|\/$/g, ""));

	// toLines converts an element to plain text lines, with quote and list markers, and URLs after links.
	const toLines = (parent) => {
		const out = [];
		let open = false; // the last line is not finished
		let item = parent.reversed && !parent.hasAttribute("start") ? parent.querySelectorAll(":scope > li").length : parent.start ?? 1;
		const add = (s) => {
			open ? out[out.length - 1] += s : out.push(s);
			open = true;
		};
		const endLine = () => {
			if (!open) out.push("");
			open = false;
		};
		for (const n of parent.childNodes) {
			if (n.nodeType === Node.TEXT_NODE) {
				const lines = parent.closest("pre") ? n.data.split("\n") : [n.data.replace(/[ \t\r\n]+/g, " ")];
				lines.forEach((s, i) => {
					if (i) endLine();
					if (/[^ ]/.test(s) || open) add(s.replaceAll("\u00a0", " "));
				});
			} else if (n.nodeName === "BR") {
				endLine();
			} else if (n.nodeType === Node.ELEMENT_NODE) {
				const isRow = n.nodeName === "TR" && n.cells.length > 1 && n.textContent.trim() && !n.querySelector("table") && !isLayoutRow(n);
				const mark = (e, lines) => struck(e) ? lines.map((s) => s.trim() ? `~~${s}~~` : s) : lines;
				const cell = (c) => mark(c, toLines(c)).join(" ").trim() + " |".repeat(c.colSpan - 1);
				let inner = mark(n, isRow ? [[...n.cells].map(cell).join(" | ")] : toLines(n));
				if (/^(A|B|BD[IO]|BIG|CODE|DEL|EM|FONT|I|IMG|INS|MARK|Q|R[PT]|RUBY|S|SMALL|SPAN|STRIKE|STRONG|SUB|SUP|TT|U)$/.test(n.nodeName)) {
					if (n.nodeName === "A" && !showsTarget(n, inner.join(""))) inner.push((inner.pop() ?? "") + ` <${n.href.replace(/^mailto:/, "")}>`);
					inner.forEach((s, i) => {
						if (i) open = false;
						add(markScript(n, s));
					});
					continue;
				}
				if (n.nodeName === "BLOCKQUOTE") inner = inner.map((s) => (s.startsWith(">") ? ">" : "> ") + s);
				if (n.matches(":is(ul, ol) > :is(ul, ol)")) inner = inner.map((s) => "  " + s);
				if (n.nodeName === "LI") {
					if (n.hasAttribute("value")) item = n.value;
					const mark = listMarker(n, item);
					item += parent.reversed ? -1 : 1;
					inner = inner.map((s, i) => (i ? "  " : mark) + s);
				}
				out.push(...inner);
				open = false;
			}
		}
		return out;
	};

	const toText = (parent) => toLines(parent).map((s) => s.trimEnd().replace(/^--$/, "-- ")).join("\n");

	// lineElement returns an element for a line of text. It keeps the spaces that HTML would collapse.
	const lineElement = (text) => {
		const line = document.createElement("div");
		line.append(text.replaceAll("\t", "    ").replace(/^ | (?= )/g, "\u00a0") || document.createElement("br"));
		return line;
	};
	// fromLines converts plain text lines with quote markers to elements.
	const fromLines = (lines, depth = 0) => {
		const out = document.createDocumentFragment();
		for (let i = 0; i < lines.length;) {
			if (!lines[i].startsWith(">") || depth > 20) {
				out.append(lineElement(lines[i++]));
				continue;
			}
			const quoted = [], quote = document.createElement("blockquote");
			for (; i < lines.length && lines[i].startsWith(">"); i++) quoted.push(lines[i].replace(/^> ?/, ""));
			quote.append(fromLines(quoted, depth + 1));
			out.append(quote);
		}
		return out;
	};

	window.richText = {toText, lineElement, fromLines};
})();
