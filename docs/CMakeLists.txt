# SPDX-License-Identifier: Apache-2.0
# Installed with metaring(7), which refers to these pages.
install(DIRECTORY ./ COMPONENT kvctl DESTINATION ${CMAKE_INSTALL_DOCDIR}
  FILES_MATCHING PATTERN *.md PATTERN *.svg PATTERN README.md EXCLUDE)
