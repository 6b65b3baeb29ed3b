// Lets the browser compute the styles of pasted HTML. It builds an inert copy of the document in a shadow
// tree that is not displayed, where the page's rules and the clipboard's rules cannot reach each other.
"use strict";
(() => {
	const maxSource = 64 << 20; // characters, including images
	const maxElements = 50000;
	const maxDepth = 150; // the server accepts 200
	const words = (list) => new Set(list.split(/\s+/));

	const omitted = words(`applet audio base datalist embed frame frameset head iframe link meta noembed noframes noscript object
		script source style template title track video xml annotation annotation-xml w:sdtpr`);
	// None of these attributes and properties can load a resource or run code.
	const attributes = words(`align alt bgcolor border cellpadding cellspacing class color colspan dir face height hidden id lang open
		popover reversed role rowspan size span start text type valign value width`);
	const propertyGroups = words("color direction display flex float font height left line margin max opacity overflow padding position scale text top transform vertical visibility white width");
	const otherProperties = words("alignment-baseline background-color baseline-shift baseline-source clip content-visibility list-style-type");
	const isSafe = (name) => name.startsWith("--") || propertyGroups.has(name.split("-")[0]) || otherProperties.has(name) ||
		name.startsWith("border-") && !name.startsWith("border-image");

	// The parser discards Office's properties. Renamed to custom properties, they take part in the cascade.
	const officeProperty = /(?<![\w.#-])(mso-(hide|element|list|special-character|number-format)|text-line-through)(?=\s*:)/gi;
	const renameOffice = (css) => css.replace(officeProperty, (name) => "--" + name.toLowerCase());
	const defaults = `@layer defaults {
		* { --mso-list: initial; --has-image: initial; --text-line-through: initial }
		[data-list-marker] { --mso-list: Ignore }
		msup > :last-child { vertical-align: super }
		msub > :last-child { vertical-align: sub }
	}`;

	const restrictStyle = (style) => {
		if (style.getPropertyValue("background-image").includes("(")) style.setProperty("--has-image", "1");
		if (["inset(50%)", "inset(100%)", "circle(0px)"].includes(style.clipPath)) style.opacity = 0;
		for (const name of [...style]) if (!isSafe(name)) style.removeProperty(name);
	};
	const restrictRules = (parent) => {
		for (let i = (parent.cssRules?.length ?? 0) - 1; i >= 0; i--) {
			const rule = parent.cssRules[i];
			if (rule instanceof CSSFontFaceRule || rule instanceof CSSPageRule) {
				parent.deleteRule(i);
				continue;
			}
			if (rule.selectorText) rule.selectorText = rule.selectorText.replaceAll(":root", "html").replaceAll(":link", "[data-href]");
			if (rule.style) restrictStyle(rule.style);
			restrictRules(rule);
		}
	};
	// The page's policy forbids style elements, but not constructed style sheets. Those ignore @import.
	const styleSheet = (css, media = "") => {
		const sheet = new CSSStyleSheet({media});
		sheet.replaceSync(renameOffice(css));
		restrictRules(sheet);
		return sheet;
	};

	// controlText returns the text that a form control shows, or undefined for other elements.
	const controlText = (e) => {
		if (e.localName === "select") return e.selectedOptions?.[0]?.text ?? "";
		if (e.matches("li[role=checkbox] > img:first-child")) return e.parentElement.ariaChecked === "true" ? "☑" : "☐"; // Google Docs
		if (e.localName !== "input") return;
		if (e.type === "checkbox" || e.type === "radio") return e.checked ? "☑ " : "☐ ";
		return e.type === "hidden" || e.type === "password" ? "" : e.value;
	};

	const copyElement = (e) => {
		const name = {svg: "img", canvas: "img", "v:imagedata": "img", form: "div", textarea: "pre"}[e.localName] ?? e.localName;
		const isControl = controlText(e) !== undefined;
		const copy = document.createElement(!isControl && /^[a-z][\w:-]*$/.test(name) ? name : "span");
		for (const {name, value} of e.attributes) {
			if (attributes.has(name) || /^(data|aria)-[\w-]+$/.test(name)) copy.setAttribute(name, value);
		}
		for (const name of ["href", "src", "cite"]) {
			delete copy.dataset[name];
			if (e.hasAttribute(name)) copy.dataset[name] = e.getAttribute(name).trim();
		}
		copy.style.cssText = renameOffice(e.getAttribute("style") ?? e.getAttribute("data-style") ?? "");
		if (e.hasAttribute("background")) copy.style.setProperty("--has-image", "1");
		restrictStyle(copy.style);
		return copy;
	};

	// copyTree also interprets Office's <![if …]> sections, whose ends the HTML parser reads as comments.
	const copyTree = (e, depth) => {
		if (depth > maxDepth) throw new RangeError("too deeply nested");
		const copy = copyElement(e);
		const text = controlText(e);
		if (text) copy.append(text);
		if (text !== undefined || copy.localName === "img") return copy;
		let target = copy;
		for (const n of e.childNodes) {
			if (n instanceof Text) {
				target.append(n.data);
			} else if (n instanceof Element) {
				if (!omitted.has(n.localName)) target.append(copyTree(n, depth + 1));
			} else if (n.data === "[if !supportLists]") {
				target = copy.appendChild(document.createElement("span"));
				target.dataset.listMarker = "";
			} else if (n.data === "[if !supportAnnotations]" || n.data === "[if supportMisalignedColumns]") {
				target = new DocumentFragment();
			} else if (n.data === "[endif]") {
				target = copy;
			}
		}
		return copy;
	};

	// Excel marks only the inside of its table as copied. Without the table, the parser would drop the rows and cells.
	const restoreTable = (html) => html.replace(/<(table|colgroup|col|thead|tbody|tr|td|th)[\s>]/i,
		(tag, name) => name.toLowerCase() === "table" ? tag : "<table>" + tag);

	// withStyles calls use with the copy's root element, and whether it comes from an office suite. In the copy,
	// URLs are in data-href and data-src. It throws a RangeError if the document exceeds the limits.
	const withStyles = (html, use) => {
		if (html.length > maxSource) throw new RangeError("too long");
		const page = new DOMParser().parseFromString(restoreTable(html).replace(/\0+$/, ""), "text/html");
		if (page.querySelectorAll("*").length > maxElements) throw new RangeError("too many elements");
		const isOffice = page.querySelector("meta[content^='Word.'], meta[content^='Excel.'], meta[content^=LibreOffice], .MsoNormal, td[class^=xl]") !== null;
		for (const e of page.querySelectorAll("body > * .Apple-converted-space")) { // WebKit makes spaces next to tags non-breaking
			if (e.textContent === "\u00a0") e.textContent = " ";
		}
		const sheets = [...page.querySelectorAll("style:not(noscript *)")].map((e) => styleSheet(e.textContent, e.media));
		const root = copyTree(page.documentElement, 0);

		const container = document.createElement("div"); // out of reach for :host rules
		container.style.cssText = "all: initial; display: none; color: black; color-scheme: light; font-family: sans-serif";
		const shadow = container.appendChild(document.createElement("div")).attachShadow({mode: "closed"});
		shadow.adoptedStyleSheets = [styleSheet(defaults), ...sheets];
		shadow.append(root);
		document.body.append(container);
		try {
			return use(root, isOffice);
		} finally {
			container.remove();
		}
	};

	// officeValue returns the value of one of Office's properties in a computed style.
	const officeValue = (style, name) => style.getPropertyValue("--" + name).trim().toLowerCase();

	let canvas;
	// parseColor returns red, green and blue from 0 to 255, and alpha from 0 to 1, for a computed color.
	const parseColor = (color) => {
		if (color.startsWith("rgb")) return [...color.match(/[\d.]+/g).map(Number), 1].slice(0, 4);
		canvas ??= document.createElement("canvas").getContext("2d", {willReadFrequently: true}); // converts other color spaces
		canvas.clearRect(0, 0, 1, 1);
		canvas.fillStyle = color;
		canvas.fillRect(0, 0, 1, 1);
		const [r, g, b, a] = canvas.getImageData(0, 0, 1, 1).data;
		return [r, g, b, a / 255];
	};
	const white = [255, 255, 255];
	// paint returns the channels of a computed color over a background, or null if it is transparent.
	const paint = (color, background) => {
		const channels = parseColor(color);
		const alpha = channels.pop();
		return alpha ? channels.map((c, i) => Math.round(c * alpha + (background ?? white)[i] * (1 - alpha))) : null;
	};
	const distance = (a, b) => Math.max(...a.map((c, i) => Math.abs(c - b[i])));

	window.pasteSource = {withStyles, officeValue, parseColor, paint, distance, white};
})();
