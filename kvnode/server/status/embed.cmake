# SPDX-License-Identifier: Apache-2.0
#
# Writes OUTPUT, C++ with the text of FILES: PageFiles() of page_files.h. index.html is "/".
set(TYPE_html "text/html; charset=utf-8")
set(TYPE_css "text/css; charset=utf-8")
set(TYPE_js "text/javascript; charset=utf-8")
set(TYPE_svg "image/svg+xml")

set(text "#include \"kvnode/server/status/page_files.h\"\n\nnamespace metaring::server {\n\n")
string(APPEND text "std::span<const PageFile> PageFiles() {\n")
string(APPEND text "  static constexpr PageFile kFiles[] = {\n")
foreach(file IN LISTS FILES)
  get_filename_component(name "${file}" NAME)
  get_filename_component(extension "${file}" LAST_EXT)
  string(SUBSTRING "${extension}" 1 -1 extension)
  if(name STREQUAL "index.html")
    set(name "")
  endif()
  file(READ "${file}" content)
  string(APPEND text "{\"/${name}\", \"${TYPE_${extension}}\", R\"page(${content})page\"},\n")
endforeach()
string(APPEND text "  };\n  return kFiles;\n}\n\n}  // namespace metaring::server\n")
file(WRITE "${OUTPUT}" "${text}")
