// Turns the computed styles of pasted elements into formatting that the editor and mail clients support.
"use strict";
(() => {
	const {officeValue, paint, distance, white} = pasteSource;
	const black = [0, 0, 0];
	const hex = (color) => "#" + color.map((c) => c.toString(16).padStart(2, "0")).join("");
	const isGray = (color) => Math.max(...color) - Math.min(...color) < 28;
	const isNearBlack = (color) => isGray(color) && Math.max(...color) < 70;
	const brightness = ([r, g, b]) => 0.3 * r + 0.59 * g + 0.11 * b;
	const contrasting = (background) => brightness(background) < 128 ? white : black;
	const isFaint = (color, background) => Math.abs(brightness(color) - brightness(background)) < 60 && distance(color, background) <= 128;

	// element creates an element with the attributes and styles that have a value.
	const element = (name, attributes = {}, styles = {}) => {
		const e = document.createElement(name);
		const css = Object.entries(styles).filter(([, value]) => value).map((pair) => pair.join(":")).join(";");
		for (const [name, value] of Object.entries({...attributes, "data-style": css})) if (value) e.setAttribute(name, value);
		return e;
	};

	// inherit returns the context for an element's content: the formatting that affects descendants although CSS
	// does not inherit it. If context.exact is set, as in a signature, fonts, sizes and spacing are kept too.
	const inherit = (e, style, parent) => {
		const context = {...parent, style};
		const isInline = style.display.startsWith("inline");
		context.tracked ||= e.matches(".msoIns, ins[data-cite^='mailto:']"); // its color and underline only mark the change
		context.underline ||= style.textDecorationLine.includes("underline") && !context.tracked;
		context.struck ||= style.textDecorationLine.includes("line-through") || ["single", "double"].includes(officeValue(style, "text-line-through"));
		if (isInline) context.script = {super: "sup", sub: "sub"}[style.verticalAlign] ?? (e.matches("sup, sub") ? e.localName : parent.script);
		if (e.localName === "a" && /^(https?:\/\/|mailto:|tel:)./i.test(e.dataset.href)) context.href = e.dataset.href;
		const lostPhoneLink = e.matches("a:not([data-href])") && /^\+[\d\s.-]{7,}$/.test(e.textContent); // WebKit removes tel: URLs
		if (lostPhoneLink && !e.children.length) context.href = "tel:+" + e.textContent.replace(/\D/g, "");

		const background = paint(style.backgroundColor, parent.fill);
		if (!background || e.matches(".EOP")) return context; // Word for the web shades a selected paragraph mark
		const isPageColor = isNearBlack(background) || distance(background, white) < 16; // browsers copy it along with the text
		if (e.matches("table, thead, tbody, tfoot, tr, td, th")) context.fill = background;
		else if (isInline || context.exact) context.highlight = isPageColor && !context.cell ? null : background;
		return context;
	};

	// textColor returns the color for text, or null if the default will do. The source's ordinary text color is
	// not kept, nor is a color that depends on a background that was left behind.
	const textColor = ({style, highlight, cell, exact, href, tracked}) => {
		const background = highlight ?? cell?.background;
		const color = paint(style.color, background);
		if (!color || tracked) return null;
		if (background && isFaint(color, background)) return contrasting(background); // an automatic color, or a tint on a dark page
		if (background) return !highlight && !href && distance(color, cell.color) === 0 ? null : color;
		if (brightness(color) > 195 || distance(color, black) === 0) return null;
		return !exact && (href || isNearBlack(color)) ? null : color;
	};
	const fontElement = (context) => {
		const {style, exact, heading, highlight, script} = context;
		const color = textColor(context);
		const size = Math.round(parseFloat(style.fontSize));
		const needsFont = /mono|courier|consolas|menlo|^"?(wingdings|webdings)/i.test(style.fontFamily);
		const hasFont = style.fontFamily !== "sans-serif";
		const keepsSize = exact ? hasFont || size !== 16 : size >= 22 && !heading;
		return element("font", {color: color && hex(color)}, {
			"background-color": highlight && hex(highlight),
			"font-family": (needsFont || exact && hasFont) && style.fontFamily,
			"font-size": keepsSize && !script && size + "px",
		});
	};

	// wrappers returns the elements that format a run of text, outermost first. Each run has all of its
	// formatting, because a browser discards the block around the first pasted line.
	const wrappers = (context) => {
		const {style, href, heading, underline, struck, script} = context;
		const font = fontElement(context);
		return [
			href && element("a", {href}),
			font.hasAttributes() && font,
			style.fontWeight >= 600 && !heading && element("b"),
			style.fontStyle !== "normal" && element("i"),
			underline && !href && element("u"),
			struck && element("s"),
			script && element(script),
		].filter(Boolean);
	};

	const alignment = (style) => {
		const [start, end] = style.direction === "rtl" ? ["right", "left"] : ["left", "right"];
		const align = style.textAlign.split("-").at(-1); // the align attribute computes to -webkit-right or -moz-right
		return align !== start && {center: "center", justify: "justify", end, [end]: end}[align];
	};
	const blockAttributes = (style) => ({align: alignment(style), dir: style.direction === "rtl" && "rtl"});

	// boxStyles returns an element's padding and borders.
	const boxStyles = (style) => {
		const styles = {};
		for (const side of ["top", "right", "bottom", "left"]) {
			const padding = style.getPropertyValue("padding-" + side);
			const [width, line, color] = ["width", "style", "color"].map((part) => style.getPropertyValue(`border-${side}-${part}`));
			if (parseFloat(padding)) styles["padding-" + side] = padding;
			if (parseFloat(width) && line !== "none" && paint(color)) styles["border-" + side] = `${width} ${line} ${hex(paint(color))}`;
		}
		return styles;
	};

	// cellColors returns the colors of a filled cell. The text color goes on the cell too, so that text which
	// is typed there or loses its formatting can be read.
	const cellColors = ({fill}) => {
		if (!fill || distance(fill, white) === 0) return null;
		return {background: fill, color: contrasting(fill)};
	};

	window.pasteFormat = {element, inherit, wrappers, blockAttributes, boxStyles, cellColors, hex};
})();
