// The formatting editor for messages (rich.js) and signatures (signatureform.js): its toolbar, pasting,
// and the HTML that it posts. The server sanitizes that HTML.
"use strict";
(() => {
	const run = (command, value) => document.execCommand(command, false, value);
	const imageType = /^(data:)?image\/(png|jpeg|gif|webp)(;base64,[\w+/]+=*)?$/;
	const dataURL = (file) => new Promise((resolve, reject) => {
		const reader = Object.assign(new FileReader(), {onload: () => resolve(reader.result), onerror: reject});
		reader.readAsDataURL(file);
	});

	// The page's policy forbids style attributes, so the server sends styles as data-style and reads them back from there.
	const applyStyles = (parent) => { for (const e of parent.querySelectorAll("[data-style]")) e.style.cssText = e.dataset.style; };
	// recordStyles copies to data-style what editing commands have changed in an element's style. When lines are
	// joined, browsers also copy the page's own colors there. Those could be unreadable for the recipient.
	const recordStyles = (rich, palette) => {
		const recorded = document.createElement("span").style;
		for (const e of rich.querySelectorAll("[style], [data-style]")) {
			recorded.cssText = e.dataset.style ?? "";
			const changed = ["color", "fontWeight", "fontStyle", "textDecorationLine"].filter((name) => e.style[name] !== recorded[name]);
			for (const name of changed) {
				if (name === "color" && e.style.color && !palette.includes(e.style.color)) e.style.color = recorded.color;
				recorded[name] = e.style[name];
			}
			if (changed.length) recorded.cssText ? e.dataset.style = recorded.cssText : delete e.dataset.style;
		}
	};
	const serialize = (rich) => rich.innerHTML.replace(/<[a-z](?:[^>"]|"[^"]*")*>/g, (tag) => {
		const src = tag.match(/ data-src="([^"]*)"/)?.[1]; // stands for an image's data, which write.js uploads separately
		return tag.replace(/ ([^\s="]+)="[^"]*"/g, (all, name) => /^(style|data-src|data-cid)$/.test(name) ? "" : name === "src" && src ? ` src="${src}"` : all);
	});

	// isDataTable reports whether a table holds data, and is not just the layout of a web page or newsletter.
	const dataTables = new WeakMap();
	const isDataTable = (table) => {
		if (!dataTables.has(table)) dataTables.set(table, !table.querySelector("table") && table.role !== "presentation" && table.querySelectorAll("td, th").length > 1);
		return dataTables.get(table);
	};
	// tablePart copies an element of a table. The attributes draw a plain grid in every mail client.
	const tablePart = (n) => {
		const e = document.createElement(n.tagName);
		const align = n.getAttribute("style")?.match(/text-align: ?(left|center|right)/)?.[1] ?? n.align;
		const attributes = n.tagName === "TABLE" ? {border: 1, cellspacing: 0, cellpadding: 4, rules: "all"} : {colspan: n.colSpan > 1 && n.colSpan, rowspan: n.rowSpan > 1 && n.rowSpan, align};
		for (const [name, value] of Object.entries(attributes)) if (value || value === 0) e.setAttribute(name, value);
		return e;
	};

	// isPreformatted reports whether a pasted element keeps its spaces and line breaks, given whether its parent does.
	const isPreformatted = (n, inherited) => {
		const value = n.getAttribute("style")?.match(/white-space(?:-collapse)?: *([a-z-]+)/)?.[1];
		return value ? /^(pre|break-spaces)/.test(value) : n.tagName === "PRE" || inherited && n.tagName !== "TABLE";
	};
	const keepSpaces = (line) => richText.lineElement(line).textContent;
	const preformatted = (text) => text.split("\n").flatMap((line) => [document.createElement("br"), keepSpaces(line)]).slice(1);

	// sanitize reduces pasted nodes to the elements that the editor supports. The image function returns
	// the element for an image, given its data: URL and alternative text.
	const sanitize = (nodes, image, pre = false) => {
		const out = document.createDocumentFragment();
		for (const n of nodes) {
			if (n.nodeType === Node.TEXT_NODE) for (const part of pre ? preformatted(n.data) : [n.data]) out.append(part);
			if (n.nodeType !== Node.ELEMENT_NODE || /^(SCRIPT|STYLE|TITLE|TEMPLATE|SVG|svg)$/.test(n.tagName)) continue;
			const tag = {STRONG: "b", B: "b", EM: "i", I: "i", UL: "ul", OL: "ol", LI: "li", BLOCKQUOTE: "blockquote", BR: "br", P: "div", DIV: "div", PRE: "div", TR: "div",
				H1: "div", H2: "div", H3: "div", H4: "div", H5: "div", H6: "div", S: "s", DEL: "del", STRIKE: "s", U: "u", SUB: "sub", SUP: "sup", FONT: n.color && "font"}[n.tagName];
			const inTable = /^(TABLE|CAPTION|THEAD|TBODY|TFOOT|TR|TD|TH)$/.test(n.tagName) && isDataTable(n.closest("table"));
			if (!inTable && /^T[DH]$/.test(n.tagName) && n.previousElementSibling) out.append(" ");
			if (n.tagName === "IMG" && n.src.startsWith("data:") && imageType.test(n.src)) out.append(image(n.src, n.alt));
			const link = n.tagName === "A" && /^(https?|mailto):/i.test(n.href);
			const e = inTable ? tablePart(n) : link ? Object.assign(document.createElement("a"), {href: n.href}) : tag && !/font-weight: ?normal/.test(n.getAttribute("style")) ? document.createElement(tag) : out;
			if (tag === "ol" || tag === "li") for (const name of ["start", "reversed", "type", "value"]) if (n.hasAttribute(name)) e.setAttribute?.(name, n.getAttribute(name));
			if (tag === "font") e.setAttribute?.("color", n.color);
			let inner = sanitize(n.childNodes, image, isPreformatted(n, pre));
			for (const [style, name] of [[/font-weight: ?(bold|[6-9]00)/, "b"], [/font-style: ?italic/, "i"], [/line-through/, "s"], [/text-decoration[^;]*underline/, "u"], [/vertical-align: ?super/, "sup"], [/vertical-align: ?sub/, "sub"]]) { // word processors use inline styles, which have no effect on this page
				if (!style.test(n.getAttribute("style")) || tag === name || !n.textContent.trim() || inTable && !/^T[DH]$/.test(n.tagName)) continue;
				const mark = document.createElement(name);
				mark.append(inner);
				inner = mark;
			}
			e.append(inner);
			if (e !== out) out.append(e);
		}
		return out;
	};

	const insert = (...nodes) => {
		const div = document.createElement("div");
		div.append(...nodes);
		run("insertHTML", div.innerHTML + (div.lastElementChild?.matches("table") ? "<div><br></div>" : "")); // a line to continue on
	};
	// insertText keeps runs of spaces, and tabs as spaces. Browsers keep a tab with a style attribute, which serialize removes.
	const insertText = (text) => run("insertText", text.split("\n").map(keepSpaces).join("\n"));
	// readClipboard returns what a paste event offers. Its images are empty unless they are all that it has.
	const readClipboard = ({clipboardData}) => {
		const source = clipboardData.getData("text/html"), plain = clipboardData.getData("text/plain"), files = [...clipboardData.files];
		const areImages = !plain && files.every((f) => f.size && imageType.test(f.type)); // spreadsheets also offer their cells as an image
		return {plain, page: source ? new DOMParser().parseFromString(source, "text/html").body : null, images: areImages ? files : []};
	};

	// setColor colors the selection. Without a color, it restores the default.
	const setColor = (rich, color) => {
		rich.style.color = getComputedStyle(rich).color; // in dark mode, the default changes when the last color goes
		run("foreColor", color || rich.style.color);
		rich.style.color = "";
	};
	// toggleList keeps the cursor in its place. Chromium can move it to the start of the line.
	const toggleList = (rich, command) => {
		const selection = getSelection(), offset = () => {
			const range = new Range();
			range.setStart(rich, 0);
			range.setEnd(selection.focusNode, selection.focusOffset);
			return range.toString().length;
		};
		const before = offset();
		run(command);
		for (let n = before - offset(); n > 0 && selection.isCollapsed && offset() < before; n--) selection.modify("move", "forward", "character");
	};
	const addLink = () => {
		const to = prompt("Link address:", "https://");
		if (to) run("createLink", /^(https?:|mailto:)/i.test(to) ? to : (to.includes("@") ? "mailto:" : "https://") + to);
	};

	// create makes an element editable and connects its toolbar. It returns a function that returns the HTML.
	const create = (rich, tools, label) => {
		for (const [name, value] of Object.entries({contenteditable: "true", role: "textbox", "aria-multiline": "true", "aria-label": label})) rich.setAttribute(name, value);
		run("styleWithCSS", false);
		run("defaultParagraphSeparator", "div");
		const colors = tools.querySelector(".colors"), colorButton = colors.previousElementSibling;
		const palette = [...colors.querySelectorAll("circle[fill]")].map((e) => getComputedStyle(e).fill);
		const showColors = (show) => {
			colors.hidden = !show;
			colorButton.ariaExpanded = show;
		};
		const showState = () => { for (const b of tools.querySelectorAll("[aria-pressed]")) b.ariaPressed = document.queryCommandState(b.dataset.do); };
		for (const type of ["input", "keyup", "pointerup"]) rich.addEventListener(type, showState);
		tools.addEventListener("mousedown", (e) => e.preventDefault()); // keep the selection
		tools.addEventListener("keydown", (e) => {
			if (e.key !== "Escape" || colors.hidden) return;
			showColors(false);
			colorButton.focus();
		});
		tools.addEventListener("click", (e) => {
			const button = e.target.closest("button"), command = button?.dataset.do;
			showColors(button === colorButton && colors.hidden);
			if (!command || command === "plain") return; // see rich.js
			rich.focus();
			if (command === "color") setColor(rich, button.value);
			else if (command === "quote") run("formatBlock", "blockquote");
			else if (command === "link") addLink();
			else if (command.endsWith("List")) toggleList(rich, command);
			else run(command);
			showState();
		});
		return () => {
			recordStyles(rich, palette);
			return serialize(rich);
		};
	};

	window.richEditor = {create, run, insert, insertText, applyStyles, readClipboard, sanitize, isDataTable, imageType, dataURL};
})();
